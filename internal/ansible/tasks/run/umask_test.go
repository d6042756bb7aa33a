package run

import (
	"context"
	"testing"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

type fakeFiles struct {
	modules.Reader
	pam, defs string
}

func (t fakeFiles) ReadFile(_ context.Context, path string, _ int64) ([]byte, error) {
	return []byte(map[string]string{
		"/etc/pam.d/common-session": t.pam, "/etc/login.defs": t.defs, "/etc/group": "root:x:0:\npostgres:x:102:\n",
	}[path]), nil
}

func TestSessionUmask(t *testing.T) {
	const pam, groups = "session optional\tpam_umask.so", "USERGROUPS_ENAB yes\n"
	root, own := userdb.Account{Name: "root"}, userdb.Account{Name: "postgres", UID: 101, GID: 102}
	for name, c := range map[string]struct {
		host fakeFiles
		user userdb.Account
		want int
	}{
		"Debian 12":        {fakeFiles{pam: "# " + pam, defs: groups + "UMASK 027"}, own, 0o022},
		"Debian 13":        {fakeFiles{pam: pam, defs: groups}, own, 0o002},
		"root":             {fakeFiles{pam: pam, defs: groups}, root, 0o022},
		"another's group":  {fakeFiles{pam: pam, defs: groups}, userdb.Account{Name: "app", UID: 5, GID: 102}, 0o022},
		"login.defs":       {fakeFiles{pam: pam, defs: groups + "UMASK\t027"}, own, 0o007},
		"the line of PAM":  {fakeFiles{pam: pam + " umask=0077", defs: "UMASK 027"}, own, 0o077},
		"hardened as root": {fakeFiles{pam: pam, defs: groups + "UMASK 027"}, root, 0o027},
	} {
		if got := sessionUmask(t.Context(), c.host, c.user); got != c.want {
			t.Errorf("%s: %03o", name, got)
		}
	}
}
