//go:build integration

package ansible

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/twins"
)

// twinState prints all state that the playbooks may change on a host.
const twinState = `export LC_ALL=C
for top in /srv/twin /home /etc/cron.d /var/spool/cron/crontabs /etc/sysctl.d /etc/sysctl.conf /etc/logrotate.d \
  /etc/apt/sources.list.d /etc/apt/keyrings /etc/systemd/system /etc/sudoers.d; do
  [ ! -e $top ] || find $top -name '.ansible*' -prune -o -print | sort
done | while read -r path; do
  case $path in /home/admin/.ssh/*|*/id_*|*~) continue;; esac
  stat -c '%N %F %a %U:%G' "$path"
  if [ -f "$path" ] && [ ! -L "$path" ]; then
    if grep -qI . "$path"; then sed '/^# (.* installed on /d; s/^/    /' "$path"; echo; else md5sum < "$path"; fi
  fi
done
cat /etc/passwd /etc/group; cut -d: -f1,2,4- /etc/shadow
dpkg-query -W -f '${Package} ${Version} ${db:Status-Abbrev}\n'; apt-mark showmanual
systemctl list-unit-files --no-legend --type service,timer | grep -v '^run-\|^session-'
systemctl list-units --no-legend --plain --type service,timer --state active | cut -d' ' -f1 |
  grep -v '^user\|^systemd-timedated\|^systemd-hostnamed'`

// TestSameAsAnsible runs each playbook under both programs: with --check on fresh hosts, for real, and once more.
func TestSameAsAnsible(t *testing.T) {
	t.Parallel()
	w := twins.Start(t, "twins")
	t.Run("semantics", func(t *testing.T) { // it asserts its own results, and always notifies handlers
		for _, by := range []string{twins.ByAnsible, twins.ByPgrun} {
			if o := w.Play(t, by, "semantics/site.yml", "-e", "work=/tmp/semantics-"+by); o.Code != "0" {
				t.Errorf("%s exits %s:\n%s", by, o.Code, harness.Tail(o.Output, 3000))
			}
		}
	})
	t.Run("facts", func(t *testing.T) { compareFacts(t, w) })
	for _, book := range [][]string{
		{"plays/site.yml", "-e", "given=yes"}, {"everyday/site.yml", "-l", "one"},
		{"files/site.yml", "-l", "one"}, {"system/site.yml", "-l", "one"}, {"commands/site.yml", "-l", "two"},
		{"modules/site.yml", "-l", "two"},
	} {
		name := path.Dir(book[0])
		t.Run(name, func(t *testing.T) {
			compareRuns(t, w, "--check at first", append(book, "--check")...)
			if first := compareRuns(t, w, "the first run", book...); len(first) == 0 {
				t.Error("the first run changed nothing")
			}
			if second := compareRuns(t, w, "the second run", book...); len(second) > 0 {
				t.Errorf("the second run changed %q", second)
			}
			if name == "commands" { // most of its tasks support --check only after a real run
				compareRuns(t, w, "--check at last", append(book, "--check")...)
			}
		})
	}
}

// compareRuns compares the results and the host state of a run under both programs, and returns the tasks that pgrun
// changed.
func compareRuns(t *testing.T, w twins.Lab, run string, args ...string) []string {
	t.Helper()
	theirs, ours := w.Play(t, twins.ByAnsible, args...), w.Play(t, twins.ByPgrun, args...)
	code := "0"
	if slices.Contains(args, "--check") && len(ours.Changed) > 0 {
		code = "7"
	}
	if theirs.Code != "0" {
		t.Errorf("%s: Ansible exits %s:\n%s", run, theirs.Code, harness.Tail(theirs.Output, 3000))
	}
	if ours.Code != code {
		t.Errorf("%s: pgrun exits %s:\n%s", run, ours.Code, harness.Tail(ours.Output, 3000))
	}
	reportDiff(t, run+", changed tasks", strings.Join(theirs.Changed, "\n"), strings.Join(ours.Changed, "\n"))
	for _, host := range []string{"one", "two"} {
		state := func(by string) string { return harness.Exec(t, w.Host(by+"-"+host), "sh", "-c", twinState) }
		reportDiff(t, run+", on "+host, state(twins.ByAnsible), state(twins.ByPgrun))
	}
	for _, secret := range []string{
		"s3cret-of-the-vault", "an inline secret", "only for no_log", "PRIVATE PART", "third one", "OPENSSH PRIVATE",
	} {
		if strings.Contains(ours.Output, secret) {
			t.Errorf("%s: the output has %q", run, secret)
		}
	}
	t.Logf("%s: %d changed; Ansible %s, pgrun %s", run, len(ours.Changed), theirs.Took, ours.Took)
	return ours.Changed
}

func reportDiff(t *testing.T, what, theirs, ours string) {
	t.Helper()
	if theirs != ours {
		t.Errorf("%s:\n%s", what, udiff.Unified(twins.ByAnsible, twins.ByPgrun, theirs+"\n", ours+"\n"))
	}
}
