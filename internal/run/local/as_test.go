//go:build linux

package local

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

func TestRootFollowsLinkOfUserOnlyToWhatThatUserOwns(t *testing.T) {
	name := t.TempDir()
	h := New(Options{})
	h.task = &identity{}
	for owner, refused := range map[int]bool{0: false, os.Geteuid(): false, os.Geteuid() + 1: true} {
		for _, target := range []string{name, name + "/new"} {
			d, _, err := h.followTaskLink("/link", target, uint32(owner), new(int))
			if err == nil {
				d.close()
			}
			if strings.Contains(fmt.Sprint(err), "root does not follow it") != refused {
				t.Errorf("link of user %d to %s: %v", owner, target, err)
			}
		}
	}
}

func TestUserGetsNoRootPrivileges(t *testing.T) {
	h := New(Options{})
	h.task = &identity{Account: userdb.Account{Name: "dba", UID: 1234}}
	user := userHost{h}
	_, err := user.Exec(t.Context(), modules.Command{Argv: []string{"true"}, User: "root"})
	for _, err := range []error{err, user.Job(t.Context(), "none", "none")} {
		if !strings.Contains(fmt.Sprint(err), "user dba may not") {
			t.Errorf("got %v", err)
		}
	}
}

func TestAsAnotherUser(t *testing.T) {
	secret := t.TempDir() + "/secret"
	if err := os.WriteFile(secret, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	user, _, err := New(Options{}).As(t.Context(), "nobody")
	want := "does not run as root"
	if os.Geteuid() == 0 {
		want = "permission denied"
		_, err = user.ReadFile(t.Context(), secret, 0)
	}
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
