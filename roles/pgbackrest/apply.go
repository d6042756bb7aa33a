package pgbackrest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) service(v *runner.View) service.Service {
	l, tls := layoutOf(v), pki.FolderOf(v).TLS(Name)
	return service.Service{
		Title: "pgBackRest", Packages: packages(v),
		// 2.45 is the first with all that the configuration says.
		Oldest: "2.45",
		Unit: modules.Service{
			Name: l.unit(), Reload: []string{l.Config(), tls.Certificate, tls.Key, clientAuthority(v)},
			RestartAtOnce: true, // whoever archives tries again
		},
		DropIn: l.dropIn(), Shield: r.shield(v),
		Well: r.observed(v).Well,
	}
}

// shield lets the service of a backup host write only WAL, which database hosts archive. Whoever
// has the certificate of one could delete backups otherwise, by pgBackRest's own command expire.
func (r *Role) shield(v *runner.View) string {
	if !v.Host.In(group) || v.Host.In("postgres") {
		return "ProtectSystem=full\nProtectHome=yes\n"
	}
	others := "-/run/postgresql -/var/log/pgbackrest"
	if v.Host.Guest() {
		others = layoutOf(v).spool()
	}
	return "ProtectSystem=strict\nProtectHome=yes\nReadWritePaths=" + r.archiveFolder() + " " + others + "\n"
}

// Apply configures pgBackRest. The repository is made when the cluster has a leader.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.refuseLoss(ctx, t); err != nil {
		return err
	}
	if err := r.install(ctx, t); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := r.configure(ctx, t); err != nil {
		return err
	}
	if err := r.refuseUnreadable(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, append(r.schedule(t.View), r.watchArchive(t.View)...)...)
}

// configure writes pgBackRest's files, and has its service read them.
func (r *Role) configure(ctx context.Context, t *runner.Target) error {
	s, l := r.service(t.View), layoutOf(t.View)
	queue, err := r.queue(ctx, t.Observer)
	if err != nil {
		return err
	}
	private := modules.Attributes{Owner: "root", Group: l.User(), Mode: 0o640}
	files := []modules.Module{
		modules.Directory{Path: l.Dir(), Attributes: modules.Root(0o755)},
		modules.File{Path: l.Config(), Content: r.configuration(t.View, size{r.processes(t.Facts.CPUs), queue}), Attributes: private},
	}
	if r.S3 != nil {
		files = append(files, modules.File{Path: l.s3Authority(), Content: string(r.S3.CACertificate), Absent: r.S3.CACertificate == "", Attributes: modules.Root(0o644)})
	}
	if t.Host.In(group) {
		if err := r.ensureFolder(ctx, t); err != nil {
			return err
		}
		files = append(files, modules.File{Path: l.trialConfig(), Content: r.trialConfiguration(t.View, size{processes: 1}), Attributes: private})
	}
	pushes, err := r.pushFiles(ctx, t, size{r.processes(t.Facts.CPUs), queue})
	if err != nil {
		return err
	}
	files = slices.Concat(files, pushes, r.sourceFiles(ctx, t), r.programs(t.View, queue), r.watchQueue(t.View))
	if r.answers(t.View) {
		return s.Apply(ctx, t, files...)
	}
	return t.Ensure(ctx, append(files, modules.Service{Name: l.unit(), Stopped: true, Disabled: true})...)
}

// install brings the packages and the user, unless that version of pgBackRest would not take the bucket.
func (r *Role) install(ctx context.Context, t *runner.Target) error {
	if !t.Check { // which has not added the source of packages
		if err := r.S3.refuseOffered(ctx, t.Observer); err != nil {
			return err
		}
	}
	steps := append([]modules.Module{service.Install(t.View, packages(t.View))}, layoutOf(t.View).account()...)
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	return r.S3.refuseInstalled(ctx, t.Observer) // apt may have had no lists before
}

// refuseForeign leaves a configuration alone that somebody else wrote: backups may depend on
// it. pgBackRest would no longer read the older one of its two places.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	configPath := layoutOf(o.View).Config()
	text, err := o.ReadFile(ctx, configPath, modules.MaxFile)
	if err == nil && !strings.HasPrefix(string(text), written) {
		return runner.Refuse("%s on %s was written by somebody else, and pgrun would replace it: move it away if nothing there is needed any more, and run again", configPath, o.Host.Name)
	}
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	const packaged = "/etc/pgbackrest.conf"
	if stat, err := modules.Lookup(ctx, o, packaged); err != nil || stat == nil {
		return err
	}
	pristine, err := apt.Pristine(ctx, o, "pgbackrest", packaged)
	if err != nil || pristine {
		return err
	}
	return runner.Refuse("%s on %s has been changed by somebody, and pgBackRest would no longer read it: move it away if nothing there is needed any more, and run again", packaged, o.Host.Name)
}

func (r *Role) processes(cpus int) int {
	if r.Processes > 0 {
		return r.Processes
	}
	return min(max(cpus/4, 1), 4)
}

// queue returns how much WAL may wait, in MiB.
func (r *Role) queue(ctx context.Context, o *runner.Observer) (int64, error) {
	if r.QueueMaxMB > 0 || !o.Host.In("postgres") {
		return int64(r.QueueMaxMB), nil
	}
	machine, err := runner.Section[*postgres.Role](o.View).Machine(ctx, o, told(o.Host).Data)
	if err != nil {
		return 0, fmt.Errorf("size of the disk: %w", err)
	}
	queue := int64(256)
	for queue*2 <= machine.Disk>>20/4 { // a power of two, which a disk that grows a little does not change
		queue *= 2
	}
	return queue, nil
}
