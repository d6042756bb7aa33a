package pgbackrest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/internal/timezones"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) serviceSpec(v *runner.View) service.Service {
	l, tls := layoutOf(v), pki.FolderOf(v).TLS(Name)
	return service.Service{
		Title: "pgBackRest", Packages: aptPackages(v),
		// 2.45 is the first version that supports all the options that pgrun sets.
		Oldest: "2.45",
		Unit: modules.Service{
			Name: l.serverUnit(), Reload: []string{l.Config(), tls.Certificate, tls.Key, clientCAPath(v)},
			RestartAtOnce: true, // the archiver retries
		},
		DropIn: l.dropIn(), Shield: r.sandboxSettings(v),
		Well: r.statusHost(v).Well, Files: []string{l.Config()}, Proof: reloadProof(v),
	}
}

// reloadProof pings the TLS server, which exits if it rejects its files. It handles a signal between two connections,
// so the second response is from after the reload.
func reloadProof(v *runner.View) *reload.Proof {
	return &reload.Proof{Query: func(ctx context.Context, h modules.Host, _ reload.Attempt) reload.Result {
		l := layoutOf(v)
		ping := modules.Command{User: l.User(), Argv: []string{
			"pgbackrest", "server-ping", "--config=" + l.Config(), "--io-timeout=1", v.Host.Address.String(),
		}}
		for range 2 {
			if _, err := h.Exec(ctx, ping); err != nil {
				return reload.Result{}
			}
		}
		return reload.Result{Outcome: reload.Accepted}
	}}
}

// sandboxSettings returns systemd settings that let a backup host's TLS server write archived WAL but not change
// backups. Without them, anyone with a database host's certificate could delete backups with `pgbackrest expire`.
func (r *Role) sandboxSettings(v *runner.View) string {
	if !v.Host.In(group) || v.Host.In("postgres") {
		return "ProtectSystem=full\nProtectHome=yes\n"
	}
	others := "-/run/postgresql -/var/log/pgbackrest"
	if v.Host.Guest() {
		others = layoutOf(v).spoolDir()
	}
	return "ProtectSystem=strict\nProtectHome=yes\nReadWritePaths=" + r.archiveDir() + " " + others + "\n"
}

// Apply configures pgBackRest. The repository is created later, once the cluster has a leader.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.Schedule.refuseInvalid(ctx, t); err != nil {
		return err
	}
	if err := r.refuseLoss(ctx, t); err != nil {
		return err
	}
	if err := r.installPackages(ctx, t); err != nil {
		return err
	}
	if err := r.refuseUnknownOptions(ctx, t); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	kept, err := r.keepRetention(ctx, t.Observer)
	if err != nil {
		return err
	}
	if kept != r {
		t.Warn("this host keeps its former retention, since the inventory's may delete backups. To apply that, run "+
			"`pgrun site.yml -e consent=%s`", t.Cluster)
	}
	if err := kept.applyConfig(ctx, t); err != nil {
		return err
	}
	if err := r.refuseUnreadable(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, append(r.scheduleSteps(t.View), r.gapScanSteps(t.View)...)...)
}

// applyConfig writes pgBackRest's files and makes the service load them.
func (r *Role) applyConfig(ctx context.Context, t *runner.Target) error {
	s, l := r.serviceSpec(t.View), layoutOf(t.View)
	warnOfFormerHosts(ctx, t)
	size, err := r.readSizing(ctx, t.Observer)
	if err != nil {
		return err
	}
	private := modules.Attributes{Owner: "root", Group: l.User(), Mode: 0o640}
	files := []modules.Module{
		modules.Directory{Path: l.Dir(), Attributes: modules.Root(0o755)},
		modules.File{Path: l.Config(), Content: r.renderConfig(t.View, size), Attributes: private},
	}
	if r.S3 != nil {
		files = append(files, modules.File{Path: l.s3CAPath(), Content: string(r.S3.CACertificate),
			Absent: r.S3.CACertificate == "", Attributes: modules.Root(0o644)})
	}
	if t.Host.In(group) {
		if err := r.ensureRepoDir(ctx, t); err != nil {
			return err
		}
		files = append(files, modules.File{Path: l.restoreTestConfig(), Content: r.renderRestoreTestConfig(t.View, size),
			Attributes: private})
	}
	pushes, err := r.pushFiles(ctx, t, size)
	if err != nil {
		return err
	}
	files = slices.Concat(files, pushes, r.sourceFiles(ctx, t), r.programFiles(t.View, t.Facts, size.queueMB),
		r.droppedWALSteps(t.View))
	if r.runsTLSServer(t.View) {
		return s.Apply(ctx, t, files...)
	}
	return t.Ensure(ctx, append(files, modules.Service{Name: l.serverUnit(), Stopped: true, Disabled: true})...)
}

// installPackages installs the packages and creates pgBackRest's OS user. It refuses a pgBackRest version that does not
// support the name of the S3 bucket.
func (r *Role) installPackages(ctx context.Context, t *runner.Target) error {
	if !t.Check { // check mode has not added the apt repository
		if err := r.S3.checkCandidateVersion(ctx, t.Observer); err != nil {
			return err
		}
	}
	steps := append([]modules.Module{packaged.Install(t.View, aptPackages(t.View))},
		layoutOf(t.View).guestAccountSteps()...)
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	// A database host gets them from the role postgres, and a guest from the machine's owner.
	if !t.Host.In("postgres") && !t.Host.Guest() {
		if err := timezones.Ensure(ctx, t); err != nil {
			return err
		}
	}
	return r.S3.checkInstalledVersion(ctx, t.Observer) // apt may have had no package lists earlier
}

// refuseForeignConfig refuses to replace a configuration that pgrun did not write, since backups may depend on it.
func refuseForeignConfig(ctx context.Context, o *runner.Observer) error {
	configPath := layoutOf(o.View).Config()
	text, err := o.ReadFile(ctx, configPath, modules.MaxFile)
	if err == nil && !strings.HasPrefix(string(text), fileHeader) {
		return runner.Refusing("%s on %s was not written by pgrun and would be overwritten", configPath, o.Host.Name).
			Next("move the file away if it is no longer needed, and run this again")
	}
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Check the legacy path too: pgBackRest stops reading that file once pgrun's configuration exists.
	const packaged = "/etc/pgbackrest.conf"
	if stat, err := modules.Lookup(ctx, o, packaged); err != nil || stat == nil {
		return err
	}
	pristine, err := apt.Pristine(ctx, o, "pgbackrest", packaged)
	if err != nil || pristine {
		return err
	}
	return runner.Refusing("%s on %s has local changes", packaged, o.Host.Name).
		Because("pgBackRest would no longer read this file").
		Next("move the file away if it is no longer needed, and run this again")
}

// blocksSince is the first pgBackRest that gets block incremental backups, which came with 2.46. take-backup works
// around the one fault that is known since. All hosts of a cluster have the same version.
const blocksSince = "2.55"

func (r *Role) readSizing(ctx context.Context, o *runner.Observer) (sizing, error) {
	version, err := apt.InstalledVersion(ctx, o, mainPackage)
	if err != nil {
		return sizing{}, err
	}
	queue, err := r.queueLimitMB(ctx, o)
	return sizing{
		processes: r.processCount(o.Facts.CPUs), queueMB: queue, cpus: o.Facts.CPUs,
		hasBlocks: !versions.Older(version, blocksSince),
	}, err
}

func (r *Role) refuseUnknownOptions(ctx context.Context, t *runner.Target) error {
	if r.Options == nil {
		return nil
	}
	size, err := r.readSizing(ctx, t.Observer)
	if err != nil {
		return err
	}
	return r.Options.sections().RefuseUnknown(ctx, t, r.renderConfig(t.View, size))
}

func (r *Role) processCount(cpus int) int {
	if r.Processes > 0 {
		return r.Processes
	}
	return min(max(cpus/4, 1), 4)
}

// queueLimitMB returns how much WAL may wait to be archived, in MiB.
func (r *Role) queueLimitMB(ctx context.Context, o *runner.Observer) (int64, error) {
	if r.QueueMaxMB > 0 || !o.Host.In("postgres") {
		return int64(r.QueueMaxMB), nil
	}
	machine, err := runner.Section[*postgres.Role](o.View).Machine(ctx, o, hostInfoOf(o.Host).Data)
	if err != nil {
		return 0, fmt.Errorf("cannot determine the size of the disk: %w", err)
	}
	queue := int64(256)
	for queue*2 <= machine.Disk>>20/4 { // a power of two, so slight disk growth does not change it
		queue *= 2
	}
	var slots int64 // they retain the same files, so the queue may be as long without needing more room
	_, err = fmt.Sscanf(new(postgres.Role).Local(machine)["max_slot_wal_keep_size"], "%dMB", &slots)
	return max(queue, slots), err
}
