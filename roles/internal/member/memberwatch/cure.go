package memberwatch

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

var lockFile = regexp.MustCompile(`^[\w./-]*(?:\.s\.PGSQL\.\d+\.lock|postmaster\.pid)$`)

// withCure adds to an error the code and the advice with which the status reports it.
func withCure(code fault.Code, err error, cure advice.Text) error {
	return observe.Hint(runner.Finding{Code: code}, err, cure)
}

// AdviseReinit returns the cure for a member whose data is of no use.
func AdviseReinit(host string) advice.Text {
	return advice.Say("to reinitialize it from the leader, ").Run("reinit.yml", "-e", "host="+host)
}

// adviseStart returns the cure for the messages with which the server has refused to start.
func (m Member) adviseStart(ctx context.Context, r modules.Reader, logged []string) advice.Text {
	host := m.View.Host.Name
	for _, text := range logged {
		for _, name := range hostlog.ListQuoted(text) {
			if command := m.findRepair(ctx, r, name); command != "" {
				return advice.RunOn(host, command).Say("; then ").Run("site.yml")
			}
		}
	}
	if !m.isDiagnosis {
		return advice.Say("see the diagnosis below; ").Add(journald.More(host, journald.Server))
	}
	return journald.NoCure(host, journald.Server)
}

// findRepair returns the command that repairs a file which a message names, or "". The file itself shows what is wrong
// with it, whatever the language of the message.
func (m Member) findRepair(ctx context.Context, r modules.Reader, name string) string {
	if lockFile.MatchString(name) {
		if !path.IsAbs(name) {
			name = path.Join(m.Data, name)
		}
		// A crash can leave it without content. The server does not remove such a file.
		if stat, err := r.Lstat(ctx, name); err != nil || stat.Size > 0 {
			return ""
		}
		return fmt.Sprintf("sudo -u postgres sh -c 'test -s %s || rm -f %[1]s'", name)
	}
	if name != m.Data {
		return ""
	}
	const forbidden = 0o027
	stat, err := r.Lstat(ctx, m.Data)
	if err == nil && path.IsAbs(stat.Target) {
		stat, err = r.Lstat(ctx, stat.Target)
	}
	switch {
	case err != nil || !stat.Mode.IsDir():
		return ""
	case stat.Owner != pgusers.Superuser:
		return "sudo chown -R postgres: " + m.Data
	case stat.Mode&forbidden != 0:
		return "sudo chmod 700 " + m.Data
	}
	return ""
}

// detailedError keeps what was logged apart from the headline of a finding.
type detailedError struct {
	error

	headline, detail string
}

func (e detailedError) Unwrap() error { return e.error }

func addDetail(err error, separator, detail string) error {
	whole := fmt.Errorf("%w%s%s", err, separator, detail)
	if first, has := errors.AsType[detailedError](err); has {
		return detailedError{whole, first.headline, first.detail + separator + detail}
	}
	return detailedError{whole, err.Error(), detail}
}

// Describe returns an error of this package as a finding, with the given advice.
func Describe(f runner.Finding, err error, cure advice.Text) runner.Finding {
	if e, has := errors.AsType[detailedError](err); has {
		return f.Cure(e.headline, cure).Explain("%s", journald.Capitalize(e.detail))
	}
	return f.Cure(err.Error(), cure)
}

// FromError is like Describe, with the error's own code and advice.
func FromError(class runner.Finding, err error) runner.Finding {
	f := observe.FromError(class, err)
	if _, has := errors.AsType[detailedError](err); has {
		return Describe(f, err, f.Advice())
	}
	return f
}
