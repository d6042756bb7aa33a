package os

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// keyMarker ends the comment of each key that pgrun may remove. It is a stored format. It marks lines rather than a
// block, so that cloud-init can write such keys too, as it does in examples/aws.
const keyMarker = " managed-by-pgrun"

// parseKey returns the key of a line of authorized_keys without its options and comment, or "" if there is none.
func parseKey(line string) string {
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
	if err != nil {
		return ""
	}
	return string(key.Marshal())
}

func (r *Role) validateSSHKeys(v *runner.View) {
	if r.SSHKeys != nil && len(r.SSHKeys) == 0 {
		v.Problem("ssh_keys", "is empty, but pgrun never removes the last key: list the key that replaces it")
	}
	for i, line := range r.SSHKeys {
		if strings.ContainsAny(strings.TrimSpace(line), "\r\n") || parseKey(line) == "" {
			v.Problem(fmt.Sprintf("ssh_keys[%d]", i), "is not one public key: use the line of a file such as id_ed25519.pub")
		}
	}
}

func (r *Role) applySSHKeys(ctx context.Context, t *runner.Target) error {
	if len(r.SSHKeys) == 0 {
		return nil
	}
	home, owner, err := findAccount(ctx, t, r.SSHUser)
	if err != nil {
		return err
	}
	dir := modules.Directory{Path: path.Join(home, ".ssh"), Attributes: owner}
	file := modules.File{Path: path.Join(dir.Path, "authorized_keys"), Attributes: owner}
	dir.Mode, file.Mode = 0o700, 0o600
	return t.Ensure(ctx, dir, modules.Func{
		Name: file.String(),
		Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			text, err := modules.ReadText(ctx, reader, file.Path)
			if err != nil {
				return nil, err
			}
			file.Content = mergeKeys(text, r.SSHKeys)
			return file.Check(ctx, reader)
		},
	})
}

// findAccount returns the home directory of a local user, and the owner of the files there.
func findAccount(ctx context.Context, r modules.Reader, user string) (string, modules.Attributes, error) {
	const name, gid, home = 0, 3, 5 // fields of passwd(5)
	text, err := modules.ReadText(ctx, r, "/etc/passwd")
	if err != nil {
		return "", modules.Attributes{}, err
	}
	for line := range strings.Lines(text) {
		if fields := strings.Split(line, ":"); len(fields) > home && fields[name] == user {
			return fields[home], modules.Attributes{Owner: user, Group: fields[gid]}, nil
		}
	}
	return "", modules.Attributes{}, modules.Hint(fmt.Errorf("/etc/passwd has no user %q to give os.ssh_keys to", user),
		"set os.ssh_user to the user that you log in as")
}

// mergeKeys returns authorized_keys with the wanted keys in place of the marked ones. It takes over every other line
// with a wanted key, which would otherwise still allow a login when that key is removed.
func mergeKeys(text string, wanted []string) string {
	keys := lists.Map(wanted, parseKey)
	var merged strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasSuffix(strings.TrimSpace(line), keyMarker) && !slices.Contains(keys, parseKey(line)) {
			merged.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	for _, line := range MarkKeys(wanted) {
		merged.WriteString(line + "\n")
	}
	return merged.String()
}

// MarkKeys returns the lines that authorized_keys has for the keys of os.ssh_keys.
func MarkKeys(keys []string) []string {
	return lists.Map(keys, func(key string) string {
		return strings.TrimSuffix(strings.TrimSpace(key), keyMarker) + keyMarker
	})
}
