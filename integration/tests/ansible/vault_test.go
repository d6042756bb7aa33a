//go:build integration

package ansible

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const vaultFiles = `mkdir -p /srv/vault; cd /srv/vault
echo 'correct horse' > pw
printf '#!/bin/sh\necho "staple $2"\n' > keys-client.sh; chmod 700 keys-client.sh
printf 'note: " two\\nlines "\n' > vars.yml
head -c 5000 /dev/urandom > binary`

// TestVault has pgrun and ansible-vault each read what the other has written.
func TestVault(t *testing.T) {
	t.Parallel()
	l, err := lab.Up(t.Context(), lab.Config{
		Name: "test-vault", Dir: harness.LabDir(t), Hosts: []string{"ansible"}, Extras: lab.Extras{Stage: "twin"},
	})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, l.Down(context.Background())) })
	host := l.Hosts[0]
	_, err = host.Feed(t.Context(), strings.NewReader(string(harness.ReadFile(t, harness.Binary(t)))),
		"install", "--mode=755", "/dev/stdin", "/usr/local/bin/pgrun")
	harness.Must(t, err)
	harness.Exec(t, host, "sh", "-ec", vaultFiles)
	// In a script, $0 writes and $1 reads.
	for name, script := range map[string]string{
		"format 1.1": `$0 encrypt --vault-password-file pw --output a binary
			$1 decrypt --vault-password-file pw a; cmp a binary`,
		"rekeyed to format 1.2": `$1 encrypt --vault-password-file pw --output b vars.yml
			$0 rekey --vault-password-file pw --new-vault-id prod@keys-client.sh b; grep ';1.2;AES256;prod$' b
			EDITOR='sed -i s/two/three/' $0 edit --vault-id prod@keys-client.sh b; grep ';prod$' b
			$1 decrypt --vault-id dev@pw --vault-id prod@keys-client.sh --output - b | grep three`,
		"a value": `$0 encrypt_string --vault-password-file pw --stdin-name x < vars.yml > c; grep '^x: !vault |$' c
			sed '1d; s/^ *//' c | $1 decrypt --vault-password-file pw --output d; cmp d vars.yml`,
	} {
		for _, programs := range [][2]string{{"pgrun vault", "ansible-vault"}, {"ansible-vault", "pgrun vault"}} {
			t.Run(name+" by "+programs[0], func(t *testing.T) {
				harness.Exec(t, host, "env", "LC_ALL=C.UTF-8", "sh", "-ec", "cd /srv/vault; "+script, programs[0], programs[1])
			})
		}
	}
}
