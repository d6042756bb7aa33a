//go:build integration

package gate

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// tasksPlaybook creates its table outside the database app, where the next run would apply the inventory's grants to
// it.
const tasksPlaybook = `
- hosts: postgres
  become: true
  pre_tasks: [{assert: {that: ansible_os_family == 'Debian'}}]
  roles: [patroni]
  tasks:
    - name: Migration
      postgresql_query: {login_db: postgres, query: "begin; create table migrated (id int); commit"}
      become_user: postgres
      when: pgrun_leader and not migrated | default(false)
    - name: On the leader
      copy: {content: "{{ inventory_hostname }}", dest: "/var/tmp/from-{{ inventory_hostname }}"}
      delegate_to: "{{ groups.postgres | map('extract', hostvars) | selectattr('pgrun_leader')
        | map(attribute='inventory_hostname') | first }}"
`

// checkTasksWithRole runs tasks and a role in one play. The role's password is a template that refers to a vault.
func checkTasksWithRole(t *testing.T, c *harness.Cluster) {
	dir := t.TempDir()
	play, vault, key := filepath.Join(dir, "play.yml"), filepath.Join(dir, "vault.yml"), filepath.Join(dir, "key")
	password, err := c.Secret("superuser")
	harness.Must(t, err)
	harness.WriteFile(t, play, tasksPlaybook)
	harness.WriteFile(t, key, "correct horse\n")
	harness.WriteFile(t, vault, "vault_superuser: '"+password+"'\n")
	harness.Run(t, "vault", "encrypt", "--vault-password-file", key, vault).Want(t, 0)
	args := []string{
		play, "-i", c.Inventory(), "-i", c.Overlay(t, `patroni: {superuser_password: "{{ vault_superuser }}"}`),
		"-e", "@" + vault, "--vault-password-file", key, "--output", "json",
	}
	leader := c.Leader(t)
	// Check mode must not commit the migration, or the real run would fail.
	harness.Run(t, append(args, "--check")...).Want(t, harness.ExitWouldChange)
	changes := harness.Run(t, args...).Want(t, 0).Changes()
	want := []string{"db1 : On the leader", "db2 : On the leader", "db3 : On the leader", leader.Name + " : Migration"}
	if slices.Sort(changes); !slices.Equal(changes, slices.Sorted(slices.Values(want))) {
		t.Errorf("changed:\n%s", strings.Join(changes, "\n"))
	}
	if names := harness.Exec(t, leader, "sh", "-c", "cat /var/tmp/from-*"); names != "db1db2db3" {
		t.Errorf("the leader has %q", names)
	}
	harness.Run(t, append(args, "-e", "migrated=true")...).WantUnchanged(t, 3)
	harness.Run(t, "exec", "postgres", "-i", c.Inventory(), "-b", "--become-user", "postgres",
		"-a", `psql postgres -Atc "select count(*) from migrated"`).Want(t, 0).WantOutput(t, "db1, db2, db3 | changed\n0\n")
}
