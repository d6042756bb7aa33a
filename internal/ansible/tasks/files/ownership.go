package files

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
)

// Ownership holds the parameters owner, group and mode. An attribute that is not given is left unchanged.
type Ownership struct {
	Owner string      `param:"owner"`
	Group string      `param:"group"`
	Mode  module.Mode `param:"mode"`
}

func octalMode(bits uint32) module.Mode { return module.Mode(fmt.Sprintf("%04o", bits)) }

// setOwnership sets the owner, group and mode of a path. A symlink is not followed, and its mode is not set.
func (j job) setOwnership(ctx context.Context, name string, o Ownership) error {
	if o == (Ownership{}) {
		return nil
	}
	inode, err := j.inspectPath(ctx, name)
	if inode == nil { // not created in check mode
		return err
	}
	have := linux.ModeBits(inode.Mode)
	want, err := applyMode(o.Mode, have, isDir(inode), j.disk.Umask())
	if err != nil {
		return err
	}
	owner := modules.Attributes{Owner: o.Owner, Group: o.Group}
	chown := owner.Change(name, &inode.Stat)
	if chown != nil {
		chown.Summary = name + ": " + chown.Summary
	}
	if err := j.Make(ctx, j.result, chown); err != nil {
		return err
	}
	cleared := chown != nil && want&0o6000 != 0 // chown clears the setuid and setgid bits
	if o.Mode == "" || isLink(inode) || want == have && !cleared {
		return nil
	}
	return j.applyChange(ctx, fmt.Sprintf("%s: mode is %04o, not %04o", name, have, want), func() error {
		return j.disk.Chmod(ctx, name, want)
	})
}

// unrecorded returns a copy of j that does not report changes in the task's result. Use it for the individual steps of
// a change that has already been reported.
func (j job) unrecorded() job {
	j.result = &module.Result{}
	return j
}

// makeDirs creates a directory if it is missing. It sets the ownership on every directory that it creates.
func (j job) makeDirs(ctx context.Context, name string, o Ownership) error {
	name, inode, err := j.resolvePath(ctx, path.Clean(name), true)
	switch {
	case err != nil || isDir(inode):
		return err
	case inode != nil:
		return fmt.Errorf("%s already exists as a %s", name, stateOf(inode))
	}
	if _, err := applyMode(o.Mode, 0, true, 0); err != nil {
		return err
	}
	return j.applyChange(ctx, name+": absent", func() error {
		if err := j.unrecorded().makeDirs(ctx, path.Dir(name), o); err != nil {
			return err
		}
		if err := j.disk.MakeDir(ctx, name, modules.Attributes{Owner: o.Owner, Group: o.Group}); err != nil {
			return err
		}
		return j.unrecorded().setOwnership(ctx, name, o)
	})
}

// ensureDir creates a directory if it is missing, and sets its ownership even if it already exists.
func (j job) ensureDir(ctx context.Context, name string, o Ownership) error {
	name, inode, err := j.resolvePath(ctx, name, true)
	switch {
	case err != nil:
		return err
	case isDir(inode):
		return j.setOwnership(ctx, name, o)
	}
	return j.makeDirs(ctx, name, o)
}

var (
	modeClause = regexp.MustCompile(`^([ugoa]*)((?:[-+=][rwxXstugo]*)+)$`)
	modeAction = regexp.MustCompile(`[-+=][^-+=]*`)
)

// applyMode returns the permission bits that result from applying a mode to a file's current bits.
func applyMode(mode module.Mode, bits uint32, dir bool, umask uint32) (uint32, error) {
	if mode == "" {
		return bits, nil
	}
	if number, err := strconv.ParseUint(strings.TrimPrefix(string(mode), "0o"), 8, 12); err == nil {
		return uint32(number), nil
	}
	for clause := range strings.SplitSeq(string(mode), ",") {
		parts := modeClause.FindStringSubmatch(clause)
		if parts == nil {
			return 0, fmt.Errorf("mode must be octal (\"0640\") or symbolic (u=rw,g=r,o=), not %q", mode)
		}
		var masked uint32
		targetBits := letterBits(parts[1], map[rune]uint32{'u': 0o4700, 'g': 0o2070, 'o': 0o1007, 'a': 0o7777})
		if targetBits == 0 {
			targetBits, masked = 0o7777, umask
		}
		for _, action := range modeAction.FindAllString(parts[2], -1) {
			given := symbolicBits(action[1:], bits, dir) & targetBits &^ masked
			switch action[0] {
			case '+':
				bits |= given
			case '-':
				bits &^= given
			default:
				bits = bits&^targetBits | given
			}
		}
	}
	return bits, nil
}

// symbolicBits returns the bits for symbolic permissions such as rwX, for user, group and others.
func symbolicBits(text string, bits uint32, dir bool) uint32 {
	meaning := map[rune]uint32{
		'r': 0o444, 'w': 0o222, 'x': 0o111, 's': 0o6000, 't': 0o1000,
		'u': (bits >> 6 & 7) * 0o111, 'g': (bits >> 3 & 7) * 0o111, 'o': (bits & 7) * 0o111,
	}
	if dir || bits&0o111 != 0 {
		meaning['X'] = 0o111
	}
	return letterBits(text, meaning)
}

func letterBits(text string, meaning map[rune]uint32) (bits uint32) {
	for _, letter := range text {
		bits |= meaning[letter]
	}
	return bits
}
