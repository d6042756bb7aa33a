package run

import (
	"context"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

var (
	pamUmask   = regexp.MustCompile(`(?m)^\s*session\s.*\bpam_umask\.so(?:.*\bumask=([0-7]+))?`)
	loginUmask = regexp.MustCompile(`(?m)^UMASK\s+([0-7]+)`)
	userGroups = regexp.MustCompile(`(?m)^USERGROUPS_ENAB\s+yes`)
)

// sessionUmask returns the umask that PAM sets for a user's session, because Ansible runs its modules in such a
// session. On Debian 13 the umask is 002 if the user and its group have the same name, as with postgres.
func sessionUmask(ctx context.Context, r modules.Reader, user userdb.Account) int {
	mask := 0o022
	pam, _ := r.ReadFile(ctx, "/etc/pam.d/common-session", 0) // a missing file sets nothing
	defs, _ := r.ReadFile(ctx, "/etc/login.defs", 0)
	line := pamUmask.FindSubmatch(pam)
	if line == nil {
		return mask
	}
	for _, found := range [][][]byte{loginUmask.FindSubmatch(defs), line} {
		if found != nil && len(found[1]) > 0 {
			bits, _ := strconv.ParseUint(string(found[1]), 8, 9) // on overflow all bits are set
			mask = int(bits)
		}
	}
	if user.UID == 0 || !userGroups.Match(defs) {
		return mask
	}
	groups, _ := userdb.ReadGroups(ctx, r)
	if slices.ContainsFunc(groups, func(g userdb.Group) bool { return g.GID == user.GID && g.Name == user.Name }) {
		mask = mask&^0o070 | mask>>3&0o070
	}
	return mask
}
