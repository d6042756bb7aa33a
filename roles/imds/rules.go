package imds

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

const (
	unitDir   = "/etc/systemd/system/"
	rulesUnit = "pgrun-imds.service"
	rulesPath = "/etc/pgrun-imds.nft"
	table     = "pgrun_imds"
	// deleteTable removes the table, and succeeds even if it does not exist.
	deleteTable = "table inet " + table + "\ndelete table inet " + table + "\n"
	// commentPlaceholder is replaced by a comment with a digest of the rules. pgrun recognizes its rules by that comment;
	// it cannot compare their text, because each version of nftables lists them differently.
	commentPlaceholder = "@MARK@"
)

var (
	//go:embed pgrun-imds.service
	rulesUnitText string
	//go:embed rules.nft.tmpl
	rulesTemplate string
)

// ruleSteps returns the steps that put the rules into effect, now and at each boot.
func (r *Role) ruleSteps() []modules.Module {
	type data struct {
		Forget, Table, Address string
		Port, Proxy            uint16
	}
	d := data{Forget: deleteTable, Table: table}
	if at := r.parseEndpoint(); at.IsValid() {
		d.Address, d.Port = at.Addr().String(), at.Port()
	}
	if r.UserRole != "" {
		d.Proxy = proxyPort
	}
	text, err := modules.Render("rules", rulesTemplate, d)
	if err != nil {
		panic(err) // the template is embedded, and its data is simple
	}
	comment := fmt.Sprintf(`comment "pgrun %.6x"`, sha256.Sum256([]byte(text)))
	text = strings.ReplaceAll(text, commentPlaceholder, comment)
	return []modules.Module{
		loadStep("only root reaches the metadata service", text, func(listed string) bool {
			return strings.Count(listed, comment) == strings.Count(text, comment)
		}),
		modules.File{Path: rulesPath, Content: text, Attributes: modules.Root(0o644)},
		modules.File{Path: unitDir + rulesUnit, Content: rulesUnitText, Attributes: modules.Root(0o644)},
		modules.Service{Name: rulesUnit},
	}
}

func removeRuleSteps() []modules.Module {
	stopped := modules.Service{Name: rulesUnit, Stopped: true, Disabled: true}
	return []modules.Module{
		stopped,
		loadStep("all users reach the metadata service", deleteTable, func(listed string) bool { return listed == "" }),
		modules.File{Path: unitDir + rulesUnit, Absent: true},
		stopped, // again, so that systemd forgets the unit
		modules.File{Path: rulesPath, Absent: true},
	}
}

// loadStep loads a ruleset in one transaction, unless the kernel's table is already correct.
func loadStep(name, text string, right func(listed string) bool) modules.Module {
	verb := modules.Verb("load")
	if text == deleteTable {
		verb = modules.VerbRemove
	}
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		listed, err := listTable(ctx, r)
		if err != nil {
			return nil, modules.Hint(err, "imds.root_only needs nftables, and in a container the capability NET_ADMIN")
		}
		if right(listed) {
			return nil, nil
		}
		return &modules.Change{
			Label:   verb.Of("the rules that let only root reach the metadata service"),
			Summary: "not in effect",
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, modules.Command{Argv: []string{"nft", "--file", "-"}, Stdin: []byte(text)})
				return err
			},
		}, nil
	}}
}

// listTable returns the table as the kernel has it, or "" if there is none.
func listTable(ctx context.Context, r modules.Reader) (string, error) {
	argv := []string{"nft", "--stateless", "--numeric-protocol", "list", "table", "inet", table}
	result, err := r.Query(ctx, modules.Command{Argv: argv})
	exit, ran := errors.AsType[*modules.ExitError](err)
	switch {
	case err == nil:
		return string(result.Stdout), nil
	case errors.Is(err, fs.ErrNotExist), ran && strings.Contains(exit.Stderr, "No such file or directory"):
		return "", nil // no nftables yet, or no table
	}
	return "", err
}
