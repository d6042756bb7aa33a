package files

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

// scratch is where temporary files go. An archive may be too large for /tmp, which Debian keeps in memory.
const scratch = "/var/tmp/unarchive"

type unarchive struct {
	Ownership
	Src           string      `param:"src,required"`
	Dest          module.Path `param:"dest,required"`
	Creates       module.Path `param:"creates"`
	Remote        bool        `param:"remote_src"`
	List          bool        `param:"list_files"`
	KeepNewer     bool        `param:"keep_newer"`
	Exclude       []string    `param:"exclude"`
	Include       []string    `param:"include"`
	Options       []string    `param:"extra_opts"`
	ValidateCerts bool        `param:"validate_certs"`
}

type unpacked struct {
	module.Result
	*Placed
	Dest    string   `json:"dest,omitempty"`
	Src     string   `json:"src,omitempty"`
	State   string   `json:"state,omitempty"`
	Handler string   `json:"handler,omitempty"`
	Files   []string `json:"files,omitempty"`
}

func (m *unarchive) Validate() error {
	if len(m.Include) > 0 && len(m.Exclude) > 0 {
		return errors.New("give include or exclude, not both")
	}
	_, err := permissions(m.Mode, 0, false, 0)
	return err
}

func (m *unarchive) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &unpacked{}
	return perform(c, out, func(j job) error {
		if m.Creates != "" {
			if _, made, err := j.reach(ctx, string(m.Creates), true); err != nil || made != nil {
				out.Skipped, out.Msg = true, fmt.Sprintf("skipped, since %s exists", m.Creates)
				return err
			}
		}
		if _, dest, err := j.reach(ctx, string(m.Dest), true); !isFolder(dest) {
			return cmp.Or(err, fmt.Errorf("dest '%s' must be an existing dir: make it first, with file", m.Dest))
		}
		archive := j.expand(ctx, m.Src)
		if !m.Remote || strings.Contains(m.Src, "://") {
			var err error
			if archive, err = m.bring(ctx, j); err != nil {
				return err
			}
			defer j.discard(ctx, archive)
		}
		return m.unpack(ctx, j, archive, out)
	})
}

// bring puts the archive into a temporary file.
func (m *unarchive) bring(ctx context.Context, j job) (string, error) {
	var data []byte
	var err error
	if m.Remote {
		data, err = download(ctx, j.Call, m.Src, m.ValidateCerts)
	} else if source, missing := j.Sources.Find(m.Src); missing != nil {
		err = modules.Hint(missing, "for an archive on the host or a URL, set remote_src: true")
	} else {
		data, err = j.Sources.Read(ctx, source)
	}
	if err != nil {
		return "", err
	}
	return j.disk.Stage(ctx, scratch, opened(data))
}

func (m *unarchive) unpack(ctx context.Context, j job, archive string, out *unpacked) error {
	dest, err := j.disk.Resolve(ctx, string(m.Dest))
	if err != nil {
		return err
	}
	zipped, closer, err := j.openZip(ctx, archive)
	if err != nil {
		return err
	}
	defer closer.Close()
	var names []string
	switch {
	case zipped != nil:
		out.Handler = "ZipArchive"
		names, err = m.unzip(ctx, j, zipped, dest)
	case j.Check:
		out.Skipped, out.Msg = true, "check mode skips tar archives, as Ansible does"
		return nil
	default:
		out.Handler = "TgzArchive"
		names, err = m.untar(ctx, j, archive, dest)
	}
	if err != nil {
		return err
	}
	if m.List {
		out.Files = names
	}
	err = m.ownAll(ctx, j, dest, names)
	out.Dest, out.Src = string(m.Dest), m.Src
	out.Placed, out.State = j.placed(ctx, dest)
	return err
}

// openZip returns no reader for another kind of archive.
func (j job) openZip(ctx context.Context, archive string) (*zip.Reader, io.Closer, error) {
	file, err := j.disk.Open(ctx, archive)
	if err != nil {
		return nil, nil, err
	}
	at, ok := file.(io.ReaderAt)
	magic := make([]byte, 4)
	if _, _ = io.ReadFull(file, magic); !ok || string(magic) != "PK\x03\x04" { // a short file is for tar to refuse
		return nil, file, nil
	}
	info, err := file.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	zipped, err := zip.NewReader(at, info.Size())
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("the archive is damaged: %w", err), file.Close())
	}
	return zipped, file, nil
}

// member returns the path of a name in an archive. Neither .. nor a link may lead it out of dest.
func (j job) member(ctx context.Context, dest, name string) (string, error) {
	place := path.Join(dest, name)
	above, err := j.disk.Resolve(ctx, path.Dir(place))
	if err != nil {
		return "", err
	}
	if slices.Contains(strings.Split(name, "/"), "..") || place != dest && !within(dest, above) {
		return "", fmt.Errorf("%q of the archive would lie outside of %s, and is not unpacked", name, dest)
	}
	return place, nil
}

// ownAll sets the ownership of what was unpacked, and of the topmost folders, which an archive need not list.
func (m *unarchive) ownAll(ctx context.Context, j job, dest string, names []string) error {
	if m.Ownership == (Ownership{}) {
		return nil
	}
	var tops []string
	for _, name := range names {
		if top, _, ok := strings.Cut(name, "/"); ok && top != "" {
			tops = append(tops, top)
		}
	}
	if j.result.Changed { // one line for each file would say nothing new
		j = j.quiet()
	}
	for _, name := range slices.Concat(names, slices.Compact(tops)) {
		place, err := j.member(ctx, dest, name)
		if err != nil {
			return err
		}
		if err := j.own(ctx, place, m.Ownership); err != nil {
			return err
		}
	}
	return nil
}
