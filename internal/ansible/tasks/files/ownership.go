package files

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

// Ownership has the parameters owner, group and mode. What is not given stays as it is.
type Ownership struct {
	Owner string      `param:"owner"`
	Group string      `param:"group"`
	Mode  module.Mode `param:"mode"`
}

func octal(bits uint32) module.Mode { return module.Mode(fmt.Sprintf("%04o", bits)) }

// own gives a path its owner, group and mode. A link is not followed, and has no mode.
func (j job) own(ctx context.Context, name string, o Ownership) error {
	if o == (Ownership{}) {
		return nil
	}
	inode, err := j.look(ctx, name)
	if inode == nil { // check mode has not made it
		return err
	}
	have := modules.Bits(inode.Mode)
	want, err := permissions(o.Mode, have, isFolder(inode), j.disk.Umask())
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
	cleared := chown != nil && want&0o6000 != 0 // chown takes set-user-ID away
	if o.Mode == "" || isLink(inode) || want == have && !cleared {
		return nil
	}
	return j.change(ctx, fmt.Sprintf("%s: mode is %04o, not %04o", name, have, want), func() error {
		return j.disk.Chmod(ctx, name, want)
	})
}

// quiet returns the job for the parts of a change that is noted already.
func (j job) quiet() job {
	j.result = &module.Result{}
	return j
}

// folders makes a folder that is missing. It and the parents that are made with it get the ownership.
func (j job) folders(ctx context.Context, name string, o Ownership) error {
	name, inode, err := j.reach(ctx, path.Clean(name), true)
	switch {
	case err != nil || isFolder(inode):
		return err
	case inode != nil:
		return fmt.Errorf("%s already exists as a %s", name, state(inode))
	}
	if _, err := permissions(o.Mode, 0, true, 0); err != nil {
		return err
	}
	return j.change(ctx, name+": absent", func() error {
		if err := j.quiet().folders(ctx, path.Dir(name), o); err != nil {
			return err
		}
		if err := j.disk.MakeDir(ctx, name, modules.Attributes{Owner: o.Owner, Group: o.Group}); err != nil {
			return err
		}
		return j.quiet().own(ctx, name, o)
	})
}

// directory makes a folder if it is missing, and gives it the ownership.
func (j job) directory(ctx context.Context, name string, o Ownership) error {
	name, inode, err := j.reach(ctx, name, true)
	switch {
	case err != nil:
		return err
	case isFolder(inode):
		return j.own(ctx, name, o)
	}
	return j.folders(ctx, name, o)
}

var (
	modeClause = regexp.MustCompile(`^([ugoa]*)((?:[-+=][rwxXstugo]*)+)$`)
	modeAction = regexp.MustCompile(`[-+=][^-+=]*`)
)

// permissions returns the bits that a mode makes of those that a file has.
func permissions(mode module.Mode, bits uint32, folder bool, umask uint32) (uint32, error) {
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
		whose := letters(parts[1], map[rune]uint32{'u': 0o4700, 'g': 0o2070, 'o': 0o1007, 'a': 0o7777})
		if whose == 0 {
			whose, masked = 0o7777, umask
		}
		for _, action := range modeAction.FindAllString(parts[2], -1) {
			given := rights(action[1:], bits, folder) & whose &^ masked
			switch action[0] {
			case '+':
				bits |= given
			case '-':
				bits &^= given
			default:
				bits = bits&^whose | given
			}
		}
	}
	return bits, nil
}

// rights returns what letters such as rwX stand for, for all users.
func rights(text string, bits uint32, folder bool) uint32 {
	meaning := map[rune]uint32{
		'r': 0o444, 'w': 0o222, 'x': 0o111, 's': 0o6000, 't': 0o1000,
		'u': (bits >> 6 & 7) * 0o111, 'g': (bits >> 3 & 7) * 0o111, 'o': (bits & 7) * 0o111,
	}
	if folder || bits&0o111 != 0 {
		meaning['X'] = 0o111
	}
	return letters(text, meaning)
}

func letters(text string, meaning map[rune]uint32) (bits uint32) {
	for _, letter := range text {
		bits |= meaning[letter]
	}
	return bits
}
