// Package download has apt resolve, download and verify the packages of a bundle. apt works in a directory of its own,
// as on a system without any package. So nothing is installed, and neither root nor systemd is needed.
package download

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
)

// Deadline limits a download. The next run continues one that took longer.
const Deadline = 110 * time.Minute

// Sources are where apt looks for packages.
type Sources struct {
	Files []string // the host's own .list and .sources files
	// Own is a further source in deb822 format, without Signed-By, and Key its key. Both may be "".
	Own, Key string
}

// Workspace is apt's directory. It outlives a failed or killed run, whose downloads the next one continues.
type Workspace struct {
	dir  string
	host modules.Host
	lock io.Closer
}

// Open prepares the workspace. Close it afterwards.
func Open(ctx context.Context, h modules.Host, sources Sources) (*Workspace, error) {
	cache := "/var/cache"
	if os.Geteuid() != 0 {
		var err error
		if cache, err = os.UserCacheDir(); err != nil {
			return nil, err
		}
	}
	w := &Workspace{dir: filepath.Join(cache, "pgrun-bundle"), host: h}
	if err := w.awaitLock(ctx); err != nil {
		return nil, err
	}
	if err := w.writeConfiguration(sources); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// awaitLock waits for another run, such as a killed one whose download is still in flight.
//
// Bounded: the other run downloads packages, not data.
func (w *Workspace) awaitLock(ctx context.Context) (err error) {
	return poll.Until(ctx, modules.Pause, time.Second, poll.NoTimeout, func() (bool, error) {
		for _, dir := range []string{"lists/partial", "packages"} { // the other run removes them at its end
			if err := os.MkdirAll(w.path(dir), 0o755); err != nil {
				return false, err
			}
		}
		if w.lock, err = bundle.Lock(w.dir); !errors.Is(err, syscall.EWOULDBLOCK) {
			return true, err
		}
		modules.Status(ctx, "another run of bundle.yml is using %s; waiting for it", w.dir)
		return false, nil
	})
}

// Close lets other runs use the workspace.
func (w *Workspace) Close() { _ = w.lock.Close() }

// Remove deletes the workspace.
func (w *Workspace) Remove() error { return os.RemoveAll(w.dir) }

// Packages returns the directory of the downloaded files.
func (w *Workspace) Packages() string { return w.path("packages") }

func (w *Workspace) path(name string) string { return filepath.Join(w.dir, name) }

// aptConfig is read after the host's configuration, whose proxies and pins still count. Its hooks would work on the
// host's own lists and cache.
const aptConfig = `Dir::Etc::SourceList "/dev/null";
Dir::Etc::SourceParts "%[1]s/sources";
Dir::State::Lists "%[1]s/lists";
Dir::State::status "%[1]s/status";
Dir::State::extended_states "%[1]s/extended_states";
Dir::Cache "%[1]s";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Cache::srcpkgcache "";
Dir::Log "%[1]s";
Acquire::Languages "none";
Acquire::Retries "2";
APT::Update::Error-Mode "any";
#clear APT::Architectures;
APT::Architectures "%[2]s";
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
`

func (w *Workspace) writeConfiguration(sources Sources) error {
	if err := os.RemoveAll(w.path("sources")); err != nil {
		return err
	}
	if err := os.Mkdir(w.path("sources"), 0o755); err != nil {
		return err
	}
	for i, file := range sources.Files {
		if err := os.Symlink(file, w.path(fmt.Sprintf("sources/%03d%s", i, filepath.Ext(file)))); err != nil {
			return err
		}
	}
	files := map[string]string{"apt.conf": fmt.Sprintf(aptConfig, w.dir, runtime.GOARCH), "status": ""}
	if sources.Own != "" {
		files["key.asc"], files["sources/pgrun.sources"] = sources.Key, sources.Own+"Signed-By: "+w.path("key.asc")+"\n"
	}
	for name, content := range files {
		if err := os.WriteFile(w.path(name), []byte(content), bundle.FileMode); err != nil {
			return err
		}
	}
	return nil
}

func (w *Workspace) runApt(ctx context.Context, program string, args ...string) (string, error) {
	result, err := w.host.Exec(ctx, modules.Command{
		Argv: append([]string{program, "-q", "-c", w.path("apt.conf")}, args...),
		// Verbatim, since the index may be longer than the usual limit of output.
		Env: append(listProxies(), "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"), Verbatim: true,
		Dir: w.Packages(), Deadline: Deadline,
	})
	if exit, isExit := errors.AsType[*modules.ExitError](err); isExit {
		return "", &modules.ExitError{Argv: []string{program, args[0]}, Code: exit.Code, Stderr: exit.Stderr}
	}
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// listProxies returns the proxies of the environment, which is how a container usually gets them.
func listProxies() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !strings.HasSuffix(name, "_proxy")
	})
}

// Resolve fetches the package lists, and returns all that an empty system needs for each of the sets.
func (w *Workspace) Resolve(ctx context.Context, sets []modules.PackageNeeds) (bundle.Index, error) {
	if _, err := w.runApt(ctx, "apt-get", "update"); err != nil {
		return nil, modules.Hint(err, "this host must reach the package sources; choose another host with -l HOST, a "+
			"spare machine with `-i ADDRESS, -l ADDRESS`, or this machine with --local; apt_repo.from names the sources")
	}
	var specs []string
	for _, set := range sets {
		optional, err := w.listOffered(ctx, set.Optional)
		if err != nil {
			return nil, err
		}
		args := slices.Concat([]string{"install", "--simulate", "--no-install-recommends", "--"}, set.Required, optional)
		output, err := w.runApt(ctx, "apt-get", args...)
		if err != nil {
			return nil, modules.Hint(err, "the sources must offer all that the inventory needs for this host's release; "+
				"check apt_repo, cluster.postgres_version and postgres.packages")
		}
		specs = append(specs, bundle.ParseSimulation(output)...)
	}
	slices.Sort(specs)
	output, err := w.runApt(ctx, "apt-cache", append([]string{"show", "--"}, slices.Compact(specs)...)...)
	if err != nil {
		return nil, err
	}
	index, err := bundle.ParseIndex(output)
	if err != nil {
		return nil, fmt.Errorf("apt's list of packages: %w", err)
	}
	return index, checkRequired(index, sets)
}

// checkRequired is needed because apt accepts a name that another package only provides, or that matches as a pattern.
func checkRequired(index bundle.Index, sets []modules.PackageNeeds) error {
	for _, set := range sets {
		for _, spec := range set.Required {
			if !index.Has(spec) {
				return fmt.Errorf("the sources have no package %s: if that is a virtual package, name one that provides it",
					spec)
			}
		}
	}
	return nil
}

// listOffered returns those of the packages that the sources have.
func (w *Workspace) listOffered(ctx context.Context, names []string) (offered []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	output, err := w.runApt(ctx, "apt-cache", append([]string{"policy", "--"}, names...)...)
	for _, name := range names {
		_, rest, isKnown := strings.Cut("\n"+output, "\n"+name+":\n  Installed: (none)\n  Candidate: ")
		if isKnown && !strings.HasPrefix(rest, "(none)") {
			offered = append(offered, name)
		}
	}
	return offered, err
}

// Download brings the files into Packages. apt verifies them by the signed lists, and continues a partial one.
func (w *Workspace) Download(ctx context.Context, files bundle.Index) error {
	args, bytes := []string{"download", "--"}, int64(0)
	for _, p := range files.Lacking(w.Packages()) {
		args, bytes = append(args, p.Name+"="+p.Version), bytes+p.Size
	}
	if bytes == 0 {
		return nil
	}
	if err := bundle.CheckSpace(w.dir, bytes); err != nil {
		return modules.Hint(err, "free some space there, or choose another host with -l HOST")
	}
	if err := w.admitSandbox(); err != nil {
		return err
	}
	if _, err := w.runApt(ctx, "apt-get", args...); err != nil {
		return modules.Hint(err, "run again to continue; the downloaded packages are kept in %s", w.Packages())
	}
	return nil
}

// admitSandbox lets apt's unprivileged user write the files. Otherwise apt would download as root.
func (w *Workspace) admitSandbox() error {
	sandbox, _ := user.Lookup("_apt") // a system without it has no sandbox
	if sandbox == nil || os.Geteuid() != 0 {
		return nil
	}
	id, err := strconv.Atoi(sandbox.Uid)
	if err != nil {
		return err
	}
	return os.Lchown(w.Packages(), id, -1)
}
