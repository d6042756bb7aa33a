package pki_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// answerVotes returns a controller to which etcd's members report whether they trust the inventory's CA.
func answerVotes(votes string) consult.Controller {
	answers := lists.Join(strings.Split(votes, ","), ",", func(vote string) string {
		return `{"value": ` + cmp.Or(vote, "null") + `}`
	})
	return func(context.Context, consult.Request) ([]byte, error) { return []byte("[" + answers + "]"), nil }
}

func beginFingerprint(certificate []byte) string {
	block, _ := pem.Decode(certificate)
	sum := sha256.Sum256(block.Bytes)
	return fmt.Sprintf("%02X:%02X:%02X:%02X", sum[0], sum[1], sum[2], sum[3])
}

func TestHostsThatTrustAnotherCA(t *testing.T) {
	other, _ := newCA(t)
	own, key := newCA(t)
	for name, x := range map[string]struct {
		trusted, votes string
		isRefused      bool
	}{
		"an old checkout":                  {string(other), "false,false,false", true},
		"one member is as old as it":       {string(other), "true,false,false", true},
		"two members are new, or are down": {string(other), "false,,", true},
		"this host missed the rotation":    {string(other), "true,true,true", false},
		"one member missed the rotation":   {string(other), "false,true,true", false},
		"etcd has no data yet":             {string(other), ",,", false},
		"a new host":                       {"", "false,false,false", false},
		"the host trusts both":             {string(own) + string(other), "true,true,true", false},
	} {
		c, h := newCluster(withMembers(pkiSection(own, key))), newMachine()
		h.PutDir("/etc/ssl/pgrun", modules.Root(0o755))
		h.Put(pki.AuthorityPath, x.trusted)
		target, _ := c.Target(t, "db1", "pki", h, false)
		target.Controller = answerVotes(x.votes)
		err := c.Action(t, "db1", "pki", "check").Do(t.Context(), target)
		if !x.isRefused {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		for _, want := range []string{
			"the hosts trust another CA", "CN=", beginFingerprint(own), beginFingerprint(other), "checkout", "rotate-ca.yml",
		} {
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
		}
	}
}
