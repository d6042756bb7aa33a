package startcheck

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// Probe looks at files as a service's user would, and collects obstacles.
type Probe struct {
	*runner.Observer
	Obstacles []Obstacle

	user     string
	canEnter map[string]bool // by directory
}

// NewProbe returns a probe for a user, whose group has the same name.
func NewProbe(o *runner.Observer, user string) *Probe {
	return &Probe{Observer: o, user: user, canEnter: map[string]bool{"/": true}}
}

// AdviseCommand returns a command on this host. It quotes the arguments.
func (p *Probe) AdviseCommand(command string, args ...string) advice.Text {
	for _, arg := range args {
		command += " " + quote.ShellIfNeeded(arg)
	}
	return advice.RunOn(p.Host.Name, command)
}

// IsMissing reports whether a path is known not to exist.
func (p *Probe) IsMissing(ctx context.Context, name string) bool {
	_, err := p.Lstat(ctx, name)
	return errors.Is(err, fs.ErrNotExist)
}

// The kinds of access, as permission bits.
const (
	mayRead    fs.FileMode = 4
	mayWrite   fs.FileMode = 2
	mayExecute fs.FileMode = 1
)

// whyDenied returns why the user lacks one kind of access to an existing path, or "".
func (p *Probe) whyDenied(ctx context.Context, name string, access fs.FileMode) string {
	stat, _ := p.Lstat(ctx, name)
	if stat == nil || stat.Target != "" || p.user == "root" && (access != mayExecute || stat.Mode.IsDir()) {
		return ""
	}
	granted := stat.Mode
	switch p.user {
	case stat.Owner:
		granted >>= 6
	case stat.Group:
		granted >>= 3
	}
	if granted&access != 0 {
		return ""
	}
	flag, verb := "-x", "use"
	switch access {
	case mayRead:
		flag, verb = "-r", "read"
	case mayWrite:
		flag, verb = "-w", "write to"
	}
	// An ACL or a further group may grant what the mode does not.
	_, err := p.Query(ctx, modules.Command{Argv: readonly.TestFile(flag, name), User: p.user})
	if !errors.As(err, new(*modules.ExitError)) {
		return ""
	}
	return fmt.Sprintf("the user %s cannot %s %s (owner %s:%s, mode %04o)", p.user, verb, journald.Clean(name),
		stat.Owner, stat.Group, stat.Mode.Perm())
}

// RequireParents reports whether the user can enter the directories above a path.
func (p *Probe) RequireParents(ctx context.Context, name string) bool {
	dir := path.Dir(name)
	if can, isKnown := p.canEnter[dir]; isKnown || !path.IsAbs(dir) {
		return can
	}
	if p.RequireParents(ctx, dir) {
		why := p.whyDenied(ctx, dir, mayExecute)
		if p.canEnter[dir] = why == ""; why != "" {
			p.Add(why, p.AdviseCommand("sudo chmod a+x", dir))
		}
	}
	return p.canEnter[dir]
}

// WhyUnreadable returns why the user cannot read a file, or "". It does not look at the directories above it.
func (p *Probe) WhyUnreadable(ctx context.Context, name string) string {
	if p.IsMissing(ctx, name) {
		return journald.Clean(name) + " is missing"
	}
	return p.whyDenied(ctx, name, mayRead)
}

// RequireFile checks a file that site.yml writes.
func (p *Probe) RequireFile(ctx context.Context, name string) {
	if !p.RequireParents(ctx, name) {
		return
	}
	if why := p.WhyUnreadable(ctx, name); why != "" {
		p.Add(why, nil)
	}
}

// RequireWritable checks that the user can write to a path, if it exists.
func (p *Probe) RequireWritable(ctx context.Context, name string, cure advice.Text) {
	if why := p.whyDenied(ctx, name, mayWrite); why != "" {
		p.Add(why, cure)
	}
}

// RequireOwner reports whether the user owns and can use the paths that exist. They lie in the directory root, all of
// which is the user's.
func (p *Probe) RequireOwner(ctx context.Context, root string, names ...string) bool {
	for _, name := range names {
		stat, _ := p.Lstat(ctx, name)
		switch {
		case stat == nil || stat.Target != "":
		case stat.Owner != p.user:
			p.Add(fmt.Sprintf("%s belongs to %s, not to %s", name, stat.Owner, p.user),
				p.AdviseCommand("sudo chown -R "+p.user+":", root))
			return false
		case stat.Mode&0o600 != 0o600 || stat.Mode.IsDir() && stat.Mode&0o100 == 0:
			p.Add(fmt.Sprintf("%s has the mode %04o", name, stat.Mode.Perm()),
				p.AdviseCommand("sudo -u "+p.user+" chmod -R u+rwX", name))
			return false
		}
	}
	return true
}

// RequireKeyPair checks that a key fits its certificate, if both can be read.
func (p *Probe) RequireKeyPair(ctx context.Context, certificate, key string) {
	public, err := p.ReadFile(ctx, certificate, 0)
	if err != nil {
		return
	}
	private, err := p.ReadFile(ctx, key, 0)
	if err != nil {
		return
	}
	if _, err := tls.X509KeyPair(public, private); err != nil {
		p.Add(certificate+" and "+key+" are not a certificate and its key", nil)
	}
}

// RequireProgram checks a program of a package.
func (p *Probe) RequireProgram(ctx context.Context, program, packageName string) {
	if p.IsMissing(ctx, program) {
		p.Add(program+" is missing", p.AdviseUnpack(ctx, program, packageName))
	} else if why := p.whyDenied(ctx, program, mayExecute); why != "" {
		p.Add(why, p.AdviseCommand("sudo chmod 755", program))
	}
}

// AdviseUnpack returns how to get one file of an installed package back, or nil if that has no such file. Reinstalling
// the package would restart its service.
func (p *Probe) AdviseUnpack(ctx context.Context, file, packageName string) advice.Text {
	version, _ := apt.InstalledVersion(ctx, p, packageName)
	files, _ := p.ReadFile(ctx, "/var/lib/dpkg/info/"+packageName+".list", modules.MaxFile)
	if version == "" || !strings.Contains(string(files), file+"\n") {
		return nil
	}
	const unpack = "cd $(mktemp -d) && apt-get download %s=%s && dpkg-deb --fsys-tarfile *.deb | sudo tar -xC /"
	return advice.Say("to restore it from its package, ").
		Add(p.AdviseCommand(fmt.Sprintf(unpack, packageName, version), "."+file))
}
