package commands

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

var (
	checksumForm = regexp.MustCompile(`^(md5|sha1|sha224|sha256|sha384|sha512):\s*([\s[:xdigit:]]+|\w+://.*)$`)
	checksumLine = regexp.MustCompile(`(?m)^([[:xdigit:]]+)[ \t]+\*?(?:\./)?(.*?)\r?$`)
)

// destination is where a download goes.
type destination struct {
	path   string
	folder bool
	stat   *modules.Stat // nil for a folder, and where nothing is
}

func destinationOf(ctx context.Context, c *module.Call, name module.Path) destination {
	d := destination{path: absolute(ctx, c, name)}
	stat, err := c.Host.Lstat(ctx, d.path)
	if err != nil {
		return d // writing says what is wrong
	}
	if d.folder = stat.Mode.IsDir(); stat.Mode&fs.ModeSymlink != 0 {
		_, err := c.Host.ReadDir(ctx, d.path)
		d.folder = err == nil
	}
	if !d.folder {
		d.stat = stat
	}
	return d
}

// unlessOlder lets the server answer 304 where the file is as new as its own.
func (d destination) unlessOlder(r modules.Request, force bool) {
	if d.stat != nil && !force {
		r.Header["If-Modified-Since"] = d.stat.ModTime.UTC().Format(httpTime)
	}
}

type getURL struct {
	client
	files.Ownership
	Dest     module.Path `param:"dest,required"`
	Checksum string      `param:"checksum"`
}

func newGetURL() module.Module { return &getURL{client: newClient(10)} }

type download struct {
	module.Result
	URL     string `json:"url"`
	Dest    string `json:"dest"`
	Status  int    `json:"status_code,omitempty"`
	Source  string `json:"checksum_src,omitempty"`
	MD5     string `json:"md5sum,omitempty"`
	Elapsed int    `json:"elapsed"`
	State   string `json:"state,omitempty"`
	Owner   string `json:"owner,omitempty"`
	Group   string `json:"group,omitempty"`
	Mode    string `json:"mode,omitempty"`
	Size    int64  `json:"size"`
}

func (m *getURL) Validate() error {
	if m.Checksum != "" && !checksumForm.MatchString(m.Checksum) {
		return errors.New("checksum must be sha256:SUM or sha256:URL, or the same with md5, sha1, sha224, sha384 or sha512")
	}
	return nil
}

func digest(algorithm string, data []byte) string {
	h := map[string]func() hash.Hash{
		"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New,
		"sha384": sha512.New384, "sha512": sha512.New,
	}[algorithm]()
	h.Write(data)
	return fmt.Sprintf("%x", h.Sum(nil))
}

func (m *getURL) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	dest, start := destinationOf(ctx, c, m.Dest), time.Now()
	r := &download{URL: m.URL, Dest: dest.path}
	defer func() {
		r.Elapsed = int(time.Since(start).Seconds())
		if s, err := c.Host.Lstat(ctx, r.Dest); err == nil && !s.Mode.IsDir() {
			r.State, r.Owner, r.Group, r.Size = "file", s.Owner, s.Group, s.Size
			r.Mode = fmt.Sprintf("%04o", modules.Bits(s.Mode))
		}
	}()
	algorithm, sum, err := m.expected(ctx, c)
	if err != nil {
		return nil, err
	}
	if sum != "" && dest.stat != nil && !m.Force {
		have, err := c.Host.ReadFile(ctx, dest.path, mostDownload)
		if err != nil {
			return nil, err
		}
		if digest(algorithm, have) == sum {
			r.Msg = "file already exists"
			return r, files.Write(ctx, c, &r.Result, dest.path, have, m.Ownership)
		}
		m.Force = true
	}
	request := m.request(c, m.URL)
	if dest.unlessOlder(request, m.Force); c.Check {
		request.Method = "HEAD"
	}
	a, err := m.get(ctx, c, request)
	if err != nil {
		return nil, err
	}
	if dest.folder {
		r.Dest = path.Join(dest.path, a.filename())
	}
	return r, m.save(ctx, c, r, a, algorithm, sum)
}

func (m *getURL) save(ctx context.Context, c *module.Call, r *download, a answer, algorithm, sum string) error {
	if r.Status, r.Msg = a.Status, a.msg; a.Status != 200 {
		r.Failed = a.Status != 304
		return nil
	}
	if _, err := c.Host.Lstat(ctx, path.Dir(r.Dest)); err != nil {
		return fmt.Errorf("the folder of dest must exist: %w", err)
	}
	if c.Check { // HEAD gives nothing to compare
		r.Changed = true
		return nil
	}
	if sum != "" {
		if got := digest(algorithm, a.Body); got != sum {
			return fmt.Errorf("the checksum for %s did not match %s; it was %s. Nothing was written", r.Dest, sum, got)
		}
	}
	r.Source, r.MD5 = digest("sha1", a.Body), digest("md5", a.Body)
	return store(ctx, c, &r.Result, r.Dest, a.Body, m.Ownership)
}

// store writes a download without a diff: it may be a key.
func store(ctx context.Context, c *module.Call, r *module.Result, name string, data []byte, o files.Ownership) error {
	err := files.Write(ctx, c, r, name, data, o)
	for _, change := range r.Changes {
		change.Before, change.After = nil, nil
	}
	return err
}

// get is fetch that also knows file://.
func (m *getURL) get(ctx context.Context, c *module.Call, r modules.Request) (answer, error) {
	name, local := strings.CutPrefix(r.URL, "file://")
	if !local {
		return m.fetch(ctx, c, r, true)
	}
	data, err := c.Host.ReadFile(ctx, name, mostDownload)
	return answer{Response: modules.Response{Status: 200, Body: data}, url: r.URL, msg: "OK"}, err
}

// expected returns the checksum that the file must have; "" for any.
func (m *getURL) expected(ctx context.Context, c *module.Call) (algorithm, sum string, err error) {
	parts := checksumForm.FindStringSubmatch(m.Checksum)
	if parts == nil {
		return "", "", nil
	}
	algorithm, sum = parts[1], parts[2]
	if strings.Contains(sum, "://") {
		sum, err = m.published(ctx, c, sum)
	}
	return algorithm, strings.ToLower(strings.Join(strings.Fields(sum), "")), err
}

// published returns the file's sum from a list as sha256sum writes it, or a sum that stands alone.
func (m *getURL) published(ctx context.Context, c *module.Call, address string) (string, error) {
	a, err := m.get(ctx, c, m.request(c, address))
	if err != nil {
		return "", err
	}
	if a.Status != 200 {
		return "", fmt.Errorf("the checksum cannot be read from %s: %s", a.url, a.msg)
	}
	if alone := strings.Fields(string(a.Body)); len(alone) == 1 {
		return alone[0], nil
	}
	at, _ := url.Parse(m.URL) // fetch reports a broken one
	name := path.Base(cmp.Or(at, &url.URL{}).Path)
	for _, line := range checksumLine.FindAllStringSubmatch(string(a.Body), -1) {
		if line[2] == name {
			return line[1], nil
		}
	}
	return "", fmt.Errorf("%s has no checksum for the file %s", a.url, name)
}
