//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// noSecretsLeft checks that no password is in a host's logs or in a world-readable file.
func noSecretsLeft(t *testing.T, c *harness.Cluster) {
	var patterns strings.Builder
	for _, secret := range c.Secrets(t) {
		patterns.WriteString(secret + "\n")
	}
	for _, h := range c.Hosts {
		script := `cat > /root/patterns
journalctl --no-pager | grep --fixed-strings --file /root/patterns | cut -c1-300
find /etc /var /run /tmp /home /opt /dev/shm -type f -perm -o=r -print0 | ` +
			`xargs -0r grep --files-with-matches --no-messages --fixed-strings --file /root/patterns
find /var/log -type f -print0 | xargs -0r grep --files-with-matches --no-messages --fixed-strings --file /root/patterns
rm /root/patterns`
		out, err := h.Feed(t.Context(), strings.NewReader(patterns.String()), "sh", "-c", script)
		if err != nil || out != "" {
			t.Errorf("%s: secrets in: %s %v", h.Name, out, err)
		}
	}
}
