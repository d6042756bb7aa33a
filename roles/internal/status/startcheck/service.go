package startcheck

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// Service is what a unit needs to start.
type Service struct {
	Title string
	// Unit has the files whose change makes the configuration suspect.
	Unit             modules.Service
	User             string // "" is root
	Program, Package string
	Config           string
	// Files are further files that site.yml writes.
	Files []string
	// IncludeDir may have files of the operator, which site.yml does not repair.
	IncludeDir string
	// TLS has the files that the service needs if Config names them.
	TLS modules.TLS
	// Data is a directory that User must own, followed by paths in it.
	Data []string
	// Parse checks the text of Config. Its error must quote no value, since a status cannot mask secrets.
	Parse func(ctx context.Context, r modules.Reader, text string) error
	// Validator is the service's own check of Config.
	Validator modules.Command
	// HasIdentity is set if site.yml reads Config, and so stops at a malformed one.
	HasIdentity bool
	// IsExecutableRejected is set if the service does not read a Config that is executable.
	IsExecutableRejected bool
}

// Check implements Checker. It leaves out a service that pgrun has not set up, or that is stopped and disabled.
func (s Service) Check(ctx context.Context, o *runner.Observer, depth Depth) Result {
	p, name := NewProbe(o, cmp.Or(s.User, "root")), linux.UnitName(s.Unit.Name)
	unit, _ := o.Unit(ctx, name)
	if unit == nil || p.IsMissing(ctx, "/etc/systemd/system/"+name+".d/pgrun.conf") ||
		!unit.Running() && unit.UnitFileState != "enabled" {
		return Result{}
	}
	isRunning := unit.ActiveState == "active" || unit.ActiveState == "reloading"
	p.RequireProgram(ctx, s.Program, s.Package)
	text := s.checkFiles(ctx, p)
	if len(p.Obstacles) == 0 && text != nil && (depth == Thorough || !isRunning || s.hasUnreadFiles(ctx, o)) {
		s.validateConfig(ctx, p, text)
	}
	if len(s.Data) > 0 && p.RequireOwner(ctx, s.Data[0], s.Data...) {
		p.RequireParents(ctx, s.Data[0])
	}
	p.checkUnit(ctx, unit)
	return Result{Title: s.Title, Unit: name, IsRunning: isRunning, Obstacles: p.Obstacles}
}

// checkFiles returns the text of the configuration, or nil if pgrun cannot read it.
func (s Service) checkFiles(ctx context.Context, p *Probe) []byte {
	text, _ := p.ReadFile(ctx, s.Config, modules.MaxFile)
	named := slices.DeleteFunc([]string{s.TLS.Authority, s.TLS.Certificate, s.TLS.Key}, func(file string) bool {
		return file == "" || !strings.Contains(string(text), file)
	})
	for _, file := range slices.Concat([]string{s.Config}, s.Files, named) {
		p.RequireFile(ctx, file)
	}
	if s.IsExecutableRejected {
		if stat, _ := p.Lstat(ctx, s.Config); stat != nil && stat.Mode.IsRegular() && stat.Mode&0o111 != 0 {
			p.Add(s.Config+" must not be executable", nil)
		}
	}
	if slices.Contains(named, s.TLS.Key) && slices.Contains(named, s.TLS.Certificate) {
		p.RequireKeyPair(ctx, s.TLS.Certificate, s.TLS.Key)
	}
	return text
}

func (s Service) hasUnreadFiles(ctx context.Context, r modules.Reader) bool {
	reload, restart, _ := s.Unit.Stale(ctx, r) // the role's status reports the error
	return len(reload)+len(restart) > 0
}

func (s Service) validateConfig(ctx context.Context, p *Probe, text []byte) {
	var why string
	if s.Parse != nil {
		if err := s.Parse(ctx, p, string(text)); err != nil {
			why = err.Error()
		}
	}
	if why == "" && len(s.Validator.Argv) > 0 {
		why = selectComplaint(p.RunValidator(ctx, s.Validator))
	}
	if why == "" {
		return
	}
	var cure advice.Text
	// site.yml does not overwrite a file without pgrun's header.
	if first, _, _ := strings.Cut(string(text), "\n"); s.HasIdentity || !strings.Contains(first, "Written by pgrun") {
		cure = p.AdviseCommand("sudo mv", s.Config, s.Config+".broken")
	}
	if file, _, _ := strings.Cut(why, ": "); path.Dir(file) == s.IncludeDir {
		cure = advice.Say("correct that file; otherwise, ").Add(p.AdviseCommand("sudo mv", file, file+".broken"))
	}
	p.Add(s.Config+" is invalid ("+why+")", cure)
}

// validatorTimeout keeps a validator that hangs from holding up the status.
const validatorTimeout = 10 * time.Second

// RunValidator returns the output of a command that has exited with an error, and otherwise "".
func (p *Probe) RunValidator(ctx context.Context, c modules.Command) string {
	c.Deadline = validatorTimeout
	result, err := p.Query(ctx, c)
	exit, hasFailed := errors.AsType[*modules.ExitError](err)
	if !hasFailed {
		return ""
	}
	if result == nil {
		return exit.Stderr
	}
	return strings.TrimSpace(string(result.Stdout) + "\n" + cmp.Or(string(result.Stderr), exit.Stderr))
}

var (
	complaint = regexp.MustCompile(`(?m)(?:\[ALERT\] +\(\d+\) : (?:config : )?|FAILED:\s+|ERROR: \[\d+\]: )(.+)`)
	// address matches a URL, which may hold a token of Alertmanager's receiver.
	address = regexp.MustCompile(`\w*://\S+`)
)

// selectComplaint returns a validator's first error. Later lines may repeat the file's content.
func selectComplaint(output string) string {
	line, _, _ := strings.Cut(output, "\n")
	if found := complaint.FindStringSubmatch(output); found != nil {
		line = found[1]
	}
	return journald.Clean(address.ReplaceAllString(line, "***"))
}

// neededPath matches a program or a file without which systemd fails a start.
var neededPath = regexp.MustCompile(`(?m)^(?:ExecStart(?:Pre|Post)?=[+!]*|EnvironmentFile=)(/[\w./-]+)(?:\s|$)`)

func (p *Probe) checkUnit(ctx context.Context, unit *modules.Unit) {
	switch {
	case unit.LoadState == "masked" || strings.HasPrefix(unit.UnitFileState, "masked"):
		p.Add(unit.Name+" is masked", nil)
	case unit.LoadState != "loaded":
		p.Add("systemd cannot load "+unit.Name+" ("+unit.LoadState+")", advice.Say("correct what ").
			CommandOn(p.Host.Name, "sudo systemd-analyze verify "+unit.Name).Say(" reports"))
	case unit.UnitFileState == "disabled" || unit.UnitFileState == "enabled-runtime":
		p.Add(unit.Name+" is disabled, so a reboot leaves it stopped", nil)
	}
	for _, dropIn := range unit.DropIns {
		if strings.HasPrefix(path.Base(dropIn), "pgrun") {
			continue
		}
		text, _ := p.ReadFile(ctx, dropIn, 0)
		for _, found := range neededPath.FindAllStringSubmatch(string(text), -1) {
			if !strings.HasPrefix(found[1], "/run/") && p.IsMissing(ctx, found[1]) { // a start may create those in /run
				p.Add(dropIn+" needs "+found[1]+", which is missing",
					advice.Say("restore that file; otherwise, ").Add(p.AdviseCommand("sudo mv", dropIn, dropIn+".broken")))
			}
		}
	}
}
