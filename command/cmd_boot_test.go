package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/preflight"
	"github.com/pgrun/pgrun/runner"
)

// booted is the instance i-1, rooted in a test directory.
type booted struct {
	root    string
	ec2     *awstest.EC2
	updates atomic.Pointer[[]byte]
	health  []runner.Event // in the log
}

func taggedInstance(n int, name string) awstest.Instance {
	return awstest.Instance{
		ID: fmt.Sprint("i-", n), Address: fmt.Sprint("10.0.0.", n), Tags: map[string]string{"Name": name, "Group": "etcd"},
	}
}

func archiveExpecting(t *testing.T, n int) []byte {
	t.Helper()
	a := archive.Archive{Manifest: archive.Manifest{Format: 1, Sources: []string{"inventory"}}, Files: map[string][]byte{
		"inventory/aws_ec2.yml": []byte("{plugin: aws_ec2, regions: [eu-west-1], hostnames: ['tag:Name'], " +
			"keyed_groups: [{key: tags.Group, separator: ''}]}"),
		"inventory/group_vars/all.yml": fmt.Appendf(nil, "cluster: {expected: {etcd: %d}}", n),
	}}
	text, err := a.Pack()
	noError(t, err)
	return text
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBooted(t *testing.T) *booted {
	t.Helper()
	b := &booted{root: t.TempDir(), ec2: &awstest.EC2{}}
	b.ec2.Put(taggedInstance(1, "db1"), taggedInstance(2, "db2"))
	b.ec2.RunOn("i-1")
	awstest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch packed := b.updates.Load(); {
		case r.URL.Path != "/files/all":
			b.ec2.ServeHTTP(w, r)
		case packed == nil:
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		default:
			w.Write(*packed)
		}
	}))
	for _, dir := range []string{"etc/pgrun", "var/log", "run/pgrun"} {
		noError(t, os.MkdirAll(filepath.Join(b.root, dir), 0o755))
	}
	noError(t, os.WriteFile(filepath.Join(b.root, "etc/pgrun", archive.Name), archiveExpecting(t, 3), 0o600))
	return b
}

// runConverge runs the timer's command, and returns the last line of the log but for those on health. The program has
// no role that could change this machine.
func (b *booted) runConverge(t *testing.T) (code int, last runner.Event) {
	t.Helper()
	out, err := os.Create(filepath.Join(b.root, "out"))
	noError(t, err)
	defer out.Close()
	p := &program{registry: runner.Registry{{Name: cluster.Name, New: cluster.New}}, stdout: out, stderr: out}
	code = p.main([]string{"pgrun", "converge", "--root", b.root, "--updates", "s3://files/all"})
	log, err := os.ReadFile(filepath.Join(b.root, "var/log/pgrun.json"))
	noError(t, err)
	b.health = nil
	for line := range strings.Lines(string(log)) {
		var e runner.Event
		if noError(t, json.Unmarshal([]byte(line), &e)); e.Event == platform.EventHealth {
			b.health = append(b.health, e)
		} else {
			last = e
		}
	}
	return code, last
}

// recordRun records a run for what EC2 lists now, and returns a function that reports whether another run is due.
func (b *booted) recordRun(t *testing.T) func(context.Context) bool {
	t.Helper()
	i := &instance{dir: archive.Folder(b.root + "/etc/pgrun"), record: b.root + "/run/pgrun/converged"}
	snap, err := i.takeSnapshot(t.Context())
	noError(t, errors.Join(err, os.WriteFile(i.record, []byte(snap.digest), 0o644)))
	return func(ctx context.Context) bool {
		snap, err := i.takeSnapshot(ctx)
		noError(t, err)
		return i.isRunDue(snap)
	}
}

func TestAnInstanceLogsWhyItChangesNothing(t *testing.T) {
	for want, arrange := range map[string]func(*booted){
		"2 of 3 hosts in the group etcd": func(*booted) {},
		"EC2 does not list this instance (i-1 in eu-west-1)": func(b *booted) {
			b.ec2.Change("i-1", func(i *awstest.Instance) { i.Tags = nil })
		},
		"i-4": func(b *booted) {
			b.ec2.Put(taggedInstance(3, "db3"), taggedInstance(4, "db3"))
			b.ec2.SetState("i-3", "stopped")
		},
		"ec2:DescribeInstances on * in eu-west-1 is not allowed": func(b *booted) {
			b.ec2.Fail(awstest.Fault{Status: http.StatusForbidden, Code: "UnauthorizedOperation"})
		},
		"there is no inventory at s3://files/all": func(b *booted) { os.Remove(b.root + "/etc/pgrun/" + archive.Name) },
		"2 of 4 hosts in the group etcd": func(b *booted) {
			os.Remove(b.root + "/etc/pgrun/" + archive.Name)
			b.updates.Store(new(archiveExpecting(t, 4)))
		},
		"2 of 5 hosts in the group etcd": func(b *booted) { b.updates.Store(new(archiveExpecting(t, 5))) },
		"s3://files/all was not applied": func(b *booted) { b.updates.Store(new([]byte("all: {}"))) },
	} {
		t.Run(want, func(t *testing.T) {
			b := newBooted(t)
			arrange(b)
			code, last := b.runConverge(t)
			if code == 0 || last.Event != platform.EventConverge || *last.OK || !strings.Contains(last.Why, want) {
				t.Errorf("exit %d, and the log ends with %+v", code, last)
			}
		})
	}
}

func TestARunIsDueWhenAPeerIsReplaced(t *testing.T) {
	b := newBooted(t)
	b.ec2.Put(taggedInstance(3, "db3"))
	due := b.recordRun(t)
	if code, last := b.runConverge(t); code != 0 || last.Event != "" {
		t.Fatalf("with nothing new: exit %d, %+v", code, last)
	}
	b.ec2.SetState("i-3", "stopped")
	if due(t.Context()) {
		t.Error("a run is due for a stopped peer")
	}
	b.ec2.SetState("i-3", "terminated")
	b.ec2.Put(taggedInstance(4, "db3"))
	if !due(t.Context()) {
		t.Error("no run is due for its successor")
	}
}

func TestRunsAreRepeatedForAWhileAfterAChange(t *testing.T) {
	b := newBooted(t)
	b.ec2.Put(taggedInstance(3, "db3"))
	due := b.recordRun(t)
	i := &instance{record: b.root + "/run/pgrun/converged"}
	noError(t, writeMarker(i.record+markChanged, ""))
	if !due(t.Context()) {
		t.Error("no run follows, though the leader may not have run yet")
	}
	noError(t, os.Chtimes(i.record+markChanged, time.Time{}, time.Now().Add(-settleDuration)))
	if due(t.Context()) {
		t.Error("the runs do not end")
	}
}

func TestTheLogShowsRecoveryFromAFailure(t *testing.T) {
	b := newBooted(t)
	b.ec2.Put(taggedInstance(3, "db3"))
	b.recordRun(t)
	for _, packed := range [][]byte{[]byte("cut short"), archiveExpecting(t, 3)} {
		b.updates.Store(&packed)
		if code, last := b.runConverge(t); *last.OK != (len(packed) > len("cut short")) || *last.OK != (code == 0) {
			t.Errorf("exit %d, %+v", code, last)
		}
	}
}

// archiveWith returns the archive of archiveExpecting, with one more file.
func archiveWith(t *testing.T, name, text string) *[]byte {
	t.Helper()
	a, err := archive.Read(archiveExpecting(t, 3))
	noError(t, err)
	a.Files[name] = []byte(text)
	packed, err := a.Pack()
	noError(t, err)
	return &packed
}

func TestAWrongArchiveDoesNotReplaceTheGoodOne(t *testing.T) {
	const name = "inventory/group_vars/etcd.yml"
	for want, text := range map[string]string{
		"etcd.yml:1":                     "cluster: {",
		`unknown key "nam"`:              "cluster: {nam: orders}",
		"neither allow nor postpone":     "cluster: {restarts: never}",
		"3 of 9 hosts in the group etcd": "cluster: {expected: {etcd: 9}}",
	} {
		t.Run(want, func(t *testing.T) {
			b := newBooted(t)
			b.ec2.Put(taggedInstance(3, "db3"))
			due := b.recordRun(t)
			b.updates.Store(archiveWith(t, name, text))
			for range 2 {
				code, last := b.runConverge(t)
				if code == 0 || !strings.Contains(last.Why, "was not applied") || !strings.Contains(last.Why, want) {
					t.Fatalf("exit %d, %+v", code, last)
				}
				if told := readText(t, b.root+preflight.FailedAttempt); told != last.Why {
					t.Errorf("status would say %q", told)
				}
				if due(t.Context()) {
					t.Fatal("the inventory has changed")
				}
			}
			b.updates.Store(new(archiveExpecting(t, 3)))
			code, _ := b.runConverge(t)
			if _, err := os.Stat(b.root + preflight.FailedAttempt); code != 0 || err == nil {
				t.Errorf("exit %d, and the failure is still told", code)
			}
		})
	}
}

// idle has the actions that site.yml names, and needs no section.
type idle struct{}

func (*idle) Validate(*runner.View) {}

func (*idle) Apply(context.Context, *runner.Target) error { return nil }

func (r *idle) Actions() (actions []runner.Action) {
	for _, play := range playbooks.Load(sitePlaybook, &config.Files{}, &config.Problems{}).Plays {
		for _, entry := range play.Roles {
			if entry.Action != "" && entry.Action != "apply" {
				actions = append(actions, runner.Action{Name: entry.Action, Do: r.Apply})
			}
		}
	}
	return actions
}

func TestAGoodArchiveIsApplied(t *testing.T) {
	b := newBooted(t)
	b.ec2.Put(taggedInstance(3, "db3"))
	due := b.recordRun(t)
	b.updates.Store(archiveWith(t, "inventory/group_vars/etcd.yml", "cluster: {restarts: postpone}"))
	i := &instance{
		program: &program{registry: runner.Registry{
			{Name: cluster.Name, New: cluster.New}, {Name: "idle", New: func() runner.Role { return &idle{} }},
		}},
		dir: archive.Folder(b.root + "/etc/pgrun"), updates: "s3://files/all", log: report.Multi(),
	}
	noError(t, i.fetchUpdate(t.Context(), func(a *archive.Archive) error { return i.validateArchive(t.Context(), a) }))
	if !due(t.Context()) {
		t.Error("no run is due")
	}
}

func TestAnOlderArchiveFailsTheTimerButNoBoot(t *testing.T) {
	const name = "inventory/group_vars/all.yml"
	packAt := func(changed int64, hosts int) []byte {
		a, err := archive.Read(archiveExpecting(t, hosts))
		noError(t, err)
		a.Changed, a.Ages = changed, map[string]revision.Age{name: {Changed: changed}}
		packed, err := a.Pack()
		noError(t, err)
		return packed
	}
	b := newBooted(t)
	noError(t, os.WriteFile(b.root+"/etc/pgrun/"+archive.Name, packAt(2000, 2), 0o600))
	due := b.recordRun(t)
	b.updates.Store(new(packAt(1000, 1)))
	if code, last := b.runConverge(t); code == 0 || !strings.Contains(last.Why, name+" was last changed at") {
		t.Errorf("exit %d, %+v", code, last)
	}
	i := &instance{
		program: &program{stdout: os.Stdout}, log: report.Multi(),
		dir: archive.Folder(b.root + "/etc/pgrun"), updates: "s3://files/all",
	}
	if noError(t, i.fetchUpdateAtBoot(t.Context())); due(t.Context()) {
		t.Error("the inventory has changed")
	}
}
