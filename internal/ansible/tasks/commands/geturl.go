package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

var (
	checksumForm = regexp.MustCompile(`^(md5|sha1|sha224|sha256|sha384|sha512):\s*([\s[:xdigit:]]+|\w+://.*)$`)
	checksumLine = regexp.MustCompile(`(?m)^([[:xdigit:]]+)[ \t]+\*?(?:\./)?(.*?)\r?$`)
)

// destination is the target path of a download.
type destination struct {
	path  string
	isDir bool
	stat  *modules.Stat // nil for a directory or a missing path
}

func destinationOf(ctx context.Context, c *module.Call, name module.Path) destination {
	d := destination{path: c.AbsolutePath(ctx, name)}
	stat, err := c.Host.Lstat(ctx, d.path)
	if err != nil {
		return d // the later write reports the error
	}
	if d.isDir = stat.Mode.IsDir(); stat.Mode&fs.ModeSymlink != 0 {
		_, err := c.Host.ReadDir(ctx, d.path)
		d.isDir = err == nil
	}
	if !d.isDir {
		d.stat = stat
	}
	return d
}

// setIfModifiedSince lets the server respond with 304 if the local file is up to date.
func (d destination) setIfModifiedSince(r modules.Request, force bool) {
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

type downloadResult struct {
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
		return errors.New("checksum must be sha256:SUM or sha256:URL (md5, sha1, sha224, sha384 and sha512 also work)")
	}
	return nil
}

func hexDigest(algorithm string, data []byte) string {
	h := files.NewHash(algorithm)
	h.Write(data)
	return fmt.Sprintf("%x", h.Sum(nil))
}

func (m *getURL) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	dest, start := destinationOf(ctx, c, m.Dest), time.Now()
	r := &downloadResult{URL: m.URL, Dest: dest.path}
	defer func() {
		r.Elapsed = int(time.Since(start).Seconds())
		if s, err := c.Host.Lstat(ctx, r.Dest); err == nil && !s.Mode.IsDir() {
			r.State, r.Owner, r.Group, r.Size = "file", s.Owner, s.Group, s.Size
			r.Mode = fmt.Sprintf("%04o", linux.ModeBits(s.Mode))
		}
	}()
	algorithm, sum, err := m.expectedChecksum(ctx, c)
	if err != nil {
		return nil, err
	}
	if sum != "" && dest.stat != nil && !m.Force {
		have, err := c.Host.ReadFile(ctx, dest.path, maxDownloadSize)
		if err != nil {
			return nil, err
		}
		if hexDigest(algorithm, have) == sum {
			r.Msg = "file already exists"
			return r, files.Write(ctx, c, &r.Result, dest.path, have, m.Ownership)
		}
		m.Force = true
	}
	request := m.newRequest(c, m.URL)
	if dest.setIfModifiedSince(request, m.Force); c.Check {
		request.Method = "HEAD"
	}
	a, err := m.fetchURL(ctx, c, request)
	if err != nil {
		return nil, err
	}
	if dest.isDir {
		r.Dest = path.Join(dest.path, a.fileName())
	}
	return r, m.saveResponse(ctx, c, r, a, algorithm, sum)
}

func (m *getURL) saveResponse(ctx context.Context, c *module.Call, r *downloadResult, a httpResult, algorithm,
	sum string) error {
	if r.Status, r.Msg = a.Status, a.msg; a.Status != 200 {
		r.Failed = a.Status != 304
		return nil
	}
	if _, err := c.Host.Lstat(ctx, path.Dir(r.Dest)); err != nil {
		return fmt.Errorf("the parent directory of dest must exist: %w", err)
	}
	if c.Check { // a HEAD response has no body to compare
		r.Changed = true
		return nil
	}
	if sum != "" {
		if got := hexDigest(algorithm, a.Body); got != sum {
			return fmt.Errorf("the checksum for %s did not match %s; it was %s. Nothing was written", r.Dest, sum, got)
		}
	}
	r.Source, r.MD5 = hexDigest("sha1", a.Body), hexDigest("md5", a.Body)
	return writeDownload(ctx, c, &r.Result, r.Dest, a.Body, m.Ownership)
}

// writeDownload writes a downloaded file. It shows no diff, because the file may contain a private key.
func writeDownload(ctx context.Context, c *module.Call, r *module.Result, name string, data []byte,
	o files.Ownership) error {
	err := files.Write(ctx, c, r, name, data, o)
	for _, change := range r.Changes {
		change.Before, change.After = nil, nil
	}
	return err
}

// fetchURL is like sendFollowing, but also supports file:// URLs.
func (m *getURL) fetchURL(ctx context.Context, c *module.Call, r modules.Request) (httpResult, error) {
	name, local := strings.CutPrefix(r.URL, "file://")
	if !local {
		return m.sendFollowing(ctx, c, r, true)
	}
	data, err := c.Host.ReadFile(ctx, name, maxDownloadSize)
	return httpResult{Response: modules.Response{Status: 200, Body: data}, url: r.URL, msg: "OK"}, err
}

// expectedChecksum returns the checksum that the file must have, or "" if none is required.
func (m *getURL) expectedChecksum(ctx context.Context, c *module.Call) (algorithm, sum string, err error) {
	parts := checksumForm.FindStringSubmatch(m.Checksum)
	if parts == nil {
		return "", "", nil
	}
	algorithm, sum = parts[1], parts[2]
	if strings.Contains(sum, "://") {
		sum, err = m.fetchChecksum(ctx, c, sum)
	}
	return algorithm, strings.ToLower(strings.Join(strings.Fields(sum), "")), err
}

// fetchChecksum downloads the file's checksum. The response is a list in sha256sum format or a single checksum.
func (m *getURL) fetchChecksum(ctx context.Context, c *module.Call, address string) (string, error) {
	a, err := m.fetchURL(ctx, c, m.newRequest(c, address))
	if err != nil {
		return "", err
	}
	if a.Status != 200 {
		return "", fmt.Errorf("the checksum cannot be read from %s: %s", a.url, a.msg)
	}
	if alone := strings.Fields(string(a.Body)); len(alone) == 1 {
		return alone[0], nil
	}
	at, _ := url.Parse(m.URL) // the download itself reports an invalid URL
	name := path.Base(cmp.Or(at, &url.URL{}).Path)
	for _, line := range checksumLine.FindAllStringSubmatch(string(a.Body), -1) {
		if line[2] == name {
			return line[1], nil
		}
	}
	return "", fmt.Errorf("%s has no checksum for the file %s", a.url, name)
}
