package worker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// watchedReader notes what a role's status could not read. A role cannot tell: to it, a request that never left this
// host looks like a service that does not respond.
type watchedReader struct {
	modules.Reader
	isRoot bool
	host   runner.Peer
	role   string

	mu sync.Mutex
	// blinding is the first failure after which no conclusion of the role holds.
	blinding error
	// files are the other failures to read a file. Roles expect some, and explain them.
	files []error
	// rejection is what psql printed when this host's server first rejected a login.
	rejection string
}

func (r *watchedReader) Lstat(ctx context.Context, path string) (*modules.Stat, error) {
	stat, err := r.Reader.Lstat(ctx, path)
	return stat, r.noteFile(err)
}

func (r *watchedReader) ReadFile(ctx context.Context, path string, limit int64) ([]byte, error) {
	text, err := r.Reader.ReadFile(ctx, path, limit)
	return text, r.noteFile(err)
}

func (r *watchedReader) ReadDir(ctx context.Context, path string) ([]string, error) {
	names, err := r.Reader.ReadDir(ctx, path)
	return names, r.noteFile(err)
}

func (r *watchedReader) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	result, err := r.Reader.Query(ctx, c)
	if exit, ran := errors.AsType[*modules.ExitError](err); ran && rejectedLogin.MatchString(exit.Stderr) {
		r.mu.Lock()
		r.rejection = cmp.Or(r.rejection, strings.Join(strings.Fields(exit.Stderr), " "))
		r.mu.Unlock()
	}
	return result, r.noteIf(r.lacksMeans(err), err)
}

// rejectedLogin matches psql's error if a server on this host does not authenticate pgrun.
var rejectedLogin = regexp.MustCompile(
	`connection to server on socket .*(pg_hba\.conf|authentication failed|fe_sendauth|not permitted to log in)`)

func (r *watchedReader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	response, err := r.Reader.Get(ctx, request)
	_, lacksKey := errors.AsType[*fs.PathError](err)
	if dial, is := errors.AsType[*net.OpError](err); is && dial.Net != "unix" && errors.Is(err, fs.ErrPermission) {
		return response, err // a firewall, which clients meet too
	}
	return response, r.noteIf(lacksKey || r.lacksMeans(err) || isCertificateError(err) && r.isOwnService(request), err)
}

// isCertificateError reports whether one side of a handshake has rejected the other's certificate. The service runs,
// and its established connections go on.
func isCertificateError(err error) bool {
	if alert, is := errors.AsType[*net.OpError](err); is && alert.Op == "remote error" {
		return strings.Contains(alert.Err.Error(), "certificate") // crypto/tls does not export the alerts
	}
	return errors.As(err, new(*tls.CertificateVerificationError))
}

// isOwnService reports whether a request goes to the service whose status is being read.
func (r *watchedReader) isOwnService(request modules.Request) bool {
	u, err := url.Parse(request.URL)
	if err != nil {
		return false
	}
	to, _ := netip.ParseAddrPort(u.Host) // a name is no port of this host
	isHere := to.Addr().IsLoopback() || to.Addr() == r.host.Address
	for _, c := range r.host.Claims {
		if c.Role == r.role && slices.ContainsFunc(c.Ports, func(p runner.Port) bool { return p.Number == int(to.Port()) }) {
			return isHere || slices.ContainsFunc(c.Doors, func(d runner.Door) bool { return d.Address == to.Addr() })
		}
	}
	return false
}

func (r *watchedReader) Unit(ctx context.Context, name string) (*modules.Unit, error) {
	unit, err := r.Reader.Unit(ctx, name)
	return unit, r.noteIf(err != nil && ctx.Err() == nil, err)
}

// lacksMeans reports whether an error is about this process's rights or resources. What root may not read, as on NFS,
// is about the host instead.
func (r *watchedReader) lacksMeans(err error) bool {
	if exit, ran := errors.AsType[*modules.ExitError](err); ran {
		stderr := strings.ToLower(exit.Stderr) // programs run with LANG=C.UTF-8
		return !r.isRoot && (strings.Contains(stderr, "permission denied") || strings.Contains(stderr, "not permitted"))
	}
	if errors.Is(err, fs.ErrPermission) {
		return !r.isRoot
	}
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EAGAIN}, errno) &&
		!isDialError(err, syscall.EAGAIN)
}

// isDialError reports whether a connection failed with errno. At a Unix socket, EAGAIN is the service's full backlog.
func isDialError(err error, errno syscall.Errno) bool {
	_, is := errors.AsType[*net.OpError](err)
	return is && errors.Is(err, errno)
}

func (r *watchedReader) noteIf(isBlinding bool, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isBlinding && r.blinding == nil {
		r.blinding = err
	}
	return err
}

func (r *watchedReader) noteFile(err error) error {
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.mu.Lock()
	r.files = append(r.files, err)
	r.mu.Unlock()
	return r.noteIf(r.lacksMeans(err), err)
}

// conclude returns the findings that hold, and removes from the status what the role has only guessed.
func (r *watchedReader) conclude(status *runner.Status, err error) []runner.Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	findings := runner.AllFindings(*status, err)
	isDown := len(record.List[observed.DownUnit](*status)) > 0 // systemd has said so, whatever else was read
	switch {
	case r.blinding == nil && slices.ContainsFunc(r.files, func(failed error) bool { return errors.Is(err, failed) }):
		return append(runner.AllFindings(*status, nil), r.describeUnread(err))
	case r.blinding == nil && r.rejection != "" && len(findings) == 0: // the role has skipped what it could not query
		return []runner.Finding{describeRejection(r.rejection)}
	case r.blinding == nil, isDown && r.isRoot:
		return findings
	case isDown:
		return keepKinds(findings, runner.FaultDown, runner.FaultNotInstalled)
	}
	*status = runner.Status{}
	status.Add("state", "unknown")
	return append(keepKinds(findings, runner.FaultNotInstalled), r.describeUnread(r.blinding))
}

func describeRejection(output string) runner.Finding {
	f := runner.Finding{Code: fault.StateUnknown, Kind: runner.FaultUnknown}
	return f.Cure("a login of pgrun is rejected, so some checks were not made",
		advice.Say("to restore the rules of access, ").Run("site.yml")).Explain("%.300s", output)
}

func keepKinds(findings []runner.Finding, kinds ...runner.FaultKind) []runner.Finding {
	return slices.DeleteFunc(findings, func(f runner.Finding) bool { return !slices.Contains(kinds, f.Kind) })
}

func (r *watchedReader) describeUnread(err error) runner.Finding {
	f := runner.Finding{Code: fault.StateUnknown, Kind: runner.FaultUnknown}
	const what = "the service's state is unknown"
	f = f.With(what)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*net.OpError)):
		f = f.Cure(what, advice.Say("to write that file, ").Run("site.yml"))
	case isCertificateError(err):
		f = f.Cure(what, advice.Say("to renew the certificates, ").Run("site.yml"))
		f.Settles = 15 * time.Second // Patroni loads a renewed certificate in its next HA loop
	case !r.isRoot:
		f = f.Cure(what, advice.Say("pgrun needs root on this host, so start it as root or as a user who may use sudo"))
	}
	return f.Explain("pgrun could not read it (%v).", err)
}
