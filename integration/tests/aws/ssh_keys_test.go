//go:build integration

package aws

import (
	"context"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// listSSHKey makes a key of the lab's directory the only one in the inventory, and returns its public part.
func listSSHKey(t *testing.T, a *awslab.Account, name string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "ssh-keygen", "-y", "-f", filepath.Join(a.Lab.Dir, name)).Output()
	harness.Must(t, err)
	public := strings.TrimSpace(string(out))
	harness.Must(t, a.Inventory().Set(cloud.ServiceVars, "os.ssh_keys", "["+strconv.Quote(public)+"]"))
	return public
}

// replaceSSHKey follows docs/aws.md. The former key was on the instances before pgrun ran, as after an upgrade.
func replaceSSHKey(t *testing.T, a *awslab.Account) {
	former, next := filepath.Join(a.Lab.Dir, "key"), filepath.Join(a.Lab.Dir, "new")
	ping := func(key string, hosts string) harness.Result {
		return a.Run(t, "exec", hosts, "-i", "inventory", "-m", "ping", "-e", "ansible_ssh_private_key_file="+key)
	}
	ping(former, "all").Want(t, 0)
	harness.Must(t, exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", next).Run())
	public := listSSHKey(t, a, "new")
	a.Publish(t)
	for _, i := range a.Members {
		harness.Eventually(t, 4*time.Minute, func(ctx context.Context) error {
			_, err := i.Host.Exec(ctx, "sh", "-c", `sleep 1; grep -qF "$0" /home/admin/.ssh/authorized_keys`, public)
			return err
		})
		ping(former, i.Name).Want(t, 3)
	}
	ping(next, "all").Want(t, 0)
}
