package firewall

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// forget removes the table, whether it is there or not.
const forget = "table inet pgrun\ndelete table inet pgrun\n"

// listing returns the table as the kernel has it, "" for none. nftables writes it in its
// own way, which differs between versions. It would write names of protocols if the host
// knows any, which it may do later only.
func listing(ctx context.Context, r modules.Reader) (string, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{"nft", "--stateless", "--numeric-protocol", "list", "table", "inet", "pgrun"}})
	var exit *modules.ExitError
	switch {
	case err == nil:
		return string(result.Stdout), nil
	case errors.Is(err, fs.ErrNotExist): // nftables is not installed yet
		return "", nil
	case errors.As(err, &exit) && strings.Contains(exit.Stderr, "No such file or directory"):
		return "", nil
	}
	return "", refused(err)
}

// refused explains why the kernel takes no rules.
func refused(err error) error {
	return runner.Refusing("the kernel does not let this host have a firewall: %w", err).
		Next("a container needs the capability NET_ADMIN for that").
		Next("or leave out firewall.enabled")
}

// load gives rules to the kernel, all or none.
func load(ctx context.Context, h modules.Host, text string) error {
	if _, err := h.Exec(ctx, modules.Command{Argv: []string{"nft", "--file", "-"}, Stdin: []byte(text)}); err != nil {
		return fmt.Errorf("load the rules: %w", err)
	}
	return nil
}

// seal is the last line of the file of confirmed rules. It has the sum of the text, and one
// of how the kernel lists the rules, so that a change of either is seen.
const seal = "# In effect: "

// sealed returns the text with its seal.
func sealed(text, listing string) string {
	return text + seal + sum(text) + " " + sum(listing) + "\n"
}

// unsealed returns a file without its seal, and whether the text is as pgrun wrote it.
func unsealed(file string) (text string, intact bool) {
	text, sums, _ := strings.Cut(file, seal)
	return text, strings.HasPrefix(sums, sum(text)+" ")
}

func sum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// rulesPath has the rules that were confirmed. The host loads them when it boots.
const rulesPath = "/etc/pgrun-firewall.nft"

// loading is the step that brings rules into effect.
type loading struct {
	ruleset rules
	stays   func(rule string) string // what is kept of a rule from before; "": nothing
	target  *runner.Target
}

func (m loading) String() string { return "firewall " + rulesPath }

// Check compares the file with the wanted rules, and its seal with the rules in effect. What
// a run that was killed has left in effect does not count: the file has what was confirmed.
func (m loading) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	now, err := listing(ctx, r)
	if err != nil {
		return nil, err
	}
	file, err := r.ReadFile(ctx, rulesPath, modules.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	before, intact := unsealed(string(file))
	ruleset := m.ruleset
	if intact {
		ruleset = ruleset.with(before, m.stays)
	}
	text := ruleset.text()
	if string(file) == sealed(text, now) {
		return nil, nil
	}
	change := &modules.Change{
		Summary: "other rules", Before: []byte(before), After: []byte(text), Deadline: trial + 2*time.Minute,
		// Check mode looks at the file again to see what would be closed.
		Foresees: modules.Foreseen{Files: map[string]modules.Content{rulesPath: content(sealed(text, now))}},
		Apply:    func(ctx context.Context, h modules.Host) error { return m.apply(ctx, h, text) },
	}
	switch {
	case now == "":
		change.Summary = "no rules in effect"
	case before == text:
		change.Summary = "the rules in effect were changed"
	}
	return change, nil
}

func content(text string) modules.Content {
	return modules.Content{Path: rulesPath, Data: []byte(text), Attributes: modules.Root(0o644)}
}

// apply tries the rules out, and keeps them if they are proven.
func (m loading) apply(ctx context.Context, h modules.Host, text string) error {
	proof, err := m.prove(ctx, h)
	if err != nil {
		return err
	}
	listed, err := try(ctx, h, text, proof)
	if err != nil {
		return err
	}
	if err := h.WriteFile(ctx, content(sealed(text, listed))); err != nil {
		return fmt.Errorf("the rules are in effect, but not after a reboot: %w", err)
	}
	return nil
}
