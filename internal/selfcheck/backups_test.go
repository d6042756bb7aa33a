package selfcheck_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// All hosts that open the repository in S3 need one password for it, whatever a backup host has for its own.
func TestPasswordOfBucket(t *testing.T) {
	example, err := os.ReadFile("playbooks/examples/production.yml")
	if err != nil {
		t.Fatal(err)
	}
	const (
		common = "cipher_pass: !file secrets/backups"
		own    = "cipher_pass: another one of many characters"
		s3     = ", s3: {bucket: orders, endpoint: s3.example.com, region: eu, key: the key of S3, key_secret: its secret"
		valid  = "<nil>"
	)
	for _, c := range []struct{ all, host, playbook, want string }{
		{common, own, "site.yml", valid},
		{common + s3 + "}", common, "site.yml", valid},
		{common + s3 + "}", own, "site.yml", "different passwords on backup1 and db1"},
		{common + s3 + "}", own, "switchover.yml", valid},
		{common + s3 + "}", "s3: {" + own + "}", "site.yml", "different passwords"},
		{common + s3 + ", " + common + "}", own, "site.yml", valid},
		{common + s3 + ", cipher_pass: too short}", own, "site.yml", "needs at least 16"},
		{"encrypt: false" + s3 + ", " + own + "}", own, "site.yml", "would not be used"},
	} {
		text := strings.NewReplacer(common, c.all,
			"backup1: {ansible_host", "backup1: {pgbackrest: {"+c.host+"}, ansible_host").Replace(string(example))
		if _, err := planWithLimit(t, text, c.playbook, ""); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
