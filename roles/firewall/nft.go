package firewall

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"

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
