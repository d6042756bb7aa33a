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
	units     = "/etc/systemd/system/"
	rulesUnit = "pgrun-imds.service"
	rulesPath = "/etc/pgrun-imds.nft"
	table     = "pgrun_imds"
	// forget removes the table, whether it is there or not.
	forget = "table inet " + table + "\ndelete table inet " + table + "\n"
	// mark stands for the comment by which a rule is recognised: each version of nftables
	// lists rules in its own way.
	mark = "@MARK@"
)

var (
	//go:embed pgrun-imds.service
	rulesUnitText string
	//go:embed rules.nft.tmpl
	rulesTemplate string
)

// rules returns the steps that bring the rules into effect, now and at each boot.
func (r *Role) rules() []modules.Module {
	type data struct {
		Forget, Table, Address string
		Port, Proxy            uint16
	}
	d := data{Forget: forget, Table: table}
	if at := r.endpoint(); at.IsValid() {
		d.Address, d.Port = at.Addr().String(), at.Port()
	}
	if r.UserRole != "" {
		d.Proxy = proxyPort
	}
	text, err := modules.Render("rules", rulesTemplate, d)
	if err != nil {
		panic(err) // the template is embedded, and its data are plain
	}
	comment := fmt.Sprintf(`comment "pgrun %.6x"`, sha256.Sum256([]byte(text)))
	text = strings.ReplaceAll(text, mark, comment)
	return []modules.Module{
		inEffect("only root reaches the metadata service", text, func(listed string) bool {
			return strings.Count(listed, comment) == strings.Count(text, comment)
		}),
		modules.File{Path: rulesPath, Content: text, Attributes: modules.Root(0o644)},
		modules.File{Path: units + rulesUnit, Content: rulesUnitText, Attributes: modules.Root(0o644)},
		modules.Service{Name: rulesUnit},
	}
}

func noRules() []modules.Module {
	ended := modules.Service{Name: rulesUnit, Stopped: true, Disabled: true}
	return []modules.Module{
		ended,
		inEffect("all users reach the metadata service", forget, func(listed string) bool { return listed == "" }),
		modules.File{Path: units + rulesUnit, Absent: true},
		ended, // systemd forgets it
		modules.File{Path: rulesPath, Absent: true},
	}
}

// inEffect loads a text in one transaction, unless the kernel's table is right.
func inEffect(name, text string, right func(listed string) bool) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		listed, err := listing(ctx, r)
		if err != nil {
			return nil, modules.Hint(err, "imds.root_only needs nftables, and in a container the capability NET_ADMIN")
		}
		if right(listed) {
			return nil, nil
		}
		return &modules.Change{Summary: "not in effect", Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, modules.Command{Argv: []string{"nft", "--file", "-"}, Stdin: []byte(text)})
			return err
		}}, nil
	}}
}

// listing returns the table as the kernel has it, "" for none.
func listing(ctx context.Context, r modules.Reader) (string, error) {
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
