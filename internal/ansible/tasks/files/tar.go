package files

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// untar unpacks an archive with the host's tar, unless that finds no difference. It returns the names in it.
func (m *unarchive) untar(ctx context.Context, j job, archive, dest string) ([]string, error) {
	archive, err := j.disk.Resolve(ctx, archive)
	if err != nil {
		return nil, err
	}
	names, err := m.members(ctx, j, archive, dest)
	if err != nil {
		return nil, err
	}
	said, err := m.tar(ctx, j, "--diff", archive, dest)
	if exit := (*modules.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		return nil, err
	}
	if !m.differs(j, said.index+said.stderr) {
		return names, nil
	}
	return names, j.Make(ctx, j.result, &modules.Change{
		Summary: dest + ": differs from the archive", Deadline: patience,
		Apply: func(ctx context.Context, _ modules.Host) error {
			_, err := m.tar(ctx, j, "--extract", archive, dest)
			return err
		},
	})
}

func (m *unarchive) members(ctx context.Context, j job, archive, dest string) ([]string, error) {
	said, err := m.tar(ctx, j, "--list", archive, dest)
	if err != nil {
		return nil, modules.Hint(fmt.Errorf("%s cannot be unpacked: %w", m.Src, err),
			"src must be a zip or tar archive, and the host needs GNU tar with gzip, bzip2, xz or zstd for it")
	}
	var names []string
	for line := range strings.Lines(said.index) {
		name := strings.TrimSuffix(line, "\n")
		quoted := strings.TrimRight(name, "/") // a folder is "name"/
		if plain, err := strconv.Unquote(quoted); err == nil {
			name = plain + name[len(quoted):]
		}
		if name = strings.TrimLeft(name, "/"); name == "" { // --strip-components took all of it
			continue
		}
		if _, err := j.member(ctx, dest, name); err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s has no files to unpack", m.Src)
	}
	return names, nil
}

// differs reports whether tar --diff has found something that unpacking would mend.
func (m *unarchive) differs(j job, said string) bool {
	signs := []string{
		"Mod time differs", "Size differs", "Contents differ", "Symlink differs", "File type differs",
		"No such file or directory", "Invalid owner", "Invalid group",
	}
	if j.User.UID == 0 && m.Owner == "" {
		signs = append(signs, "Uid differs")
	}
	if j.User.UID == 0 && m.Group == "" {
		signs = append(signs, "Gid differs")
	}
	if m.Mode == "" {
		signs = append(signs, "Mode differs")
	}
	return slices.ContainsFunc(splitLines(said), func(line string) bool {
		stripped := strings.HasPrefix(line, "tar: : ") || strings.HasPrefix(line, `tar: "": `)
		has := func(sign string) bool { return strings.Contains(line, ": "+sign) }
		return !stripped && slices.ContainsFunc(signs, has)
	})
}

type tarOutput struct{ index, stderr string }

// tar runs the program. Its list of files goes through a file, since long output is shortened.
func (m *unarchive) tar(ctx context.Context, j job, verb, archive, dest string) (said tarOutput, err error) {
	index, err := j.disk.Stage(ctx, scratch, opened(nil))
	if err != nil {
		return said, err
	}
	defer j.discard(ctx, index)
	argv := []string{"tar", verb, "--directory", dest, "--index-file", index, "--show-transformed-names"}
	argv = append(append(argv, m.Options...), "--quoting-style=c")
	for _, option := range [][2]string{{"--owner=", m.Owner}, {"--group=", m.Group}} {
		if option[1] != "" && verb != "--list" {
			argv = append(argv, option[0]+option[1])
		}
	}
	if m.KeepNewer && verb == "--extract" {
		argv = append(argv, "--keep-newer-files")
	}
	for _, pattern := range m.Exclude {
		argv = append(argv, "--exclude="+strings.TrimRight(pattern, "/"))
	}
	argv = append(append(argv, "--force-local", "--file", archive, "--"), m.Include...)
	result, err := j.disk.Exec(ctx, modules.Command{
		Argv: argv, Dir: dest, Env: append(slices.Clone(j.Env), "LC_ALL=C.UTF-8", "LANGUAGE="), Deadline: patience,
	})
	if result == nil {
		return said, err
	}
	listed, readErr := j.disk.ReadFile(ctx, index, mostEdited)
	if readErr != nil {
		return said, readErr
	}
	return tarOutput{string(listed), string(result.Stderr)}, err
}
