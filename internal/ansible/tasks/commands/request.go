package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/textproto"
	"net/url"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
)

const (
	maxDownloadSize = 512 << 20
	maxRedirects    = 10
	httpTime        = "Mon, 02 Jan 2006 15:04:05 GMT"
)

// client holds the parameters that uri and get_url share.
type client struct {
	URL       string            `param:"url,required"`
	Headers   map[string]string `param:"headers"`
	User      string            `param:"url_username|user|username"`
	Password  string            `param:"url_password|password"`
	ForceAuth bool              `param:"force_basic_auth"`
	Force     bool              `param:"force"`
	Agent     string            `param:"http_agent"`
	Timeout   int               `param:"timeout"`
	Verify    bool              `param:"validate_certs"`
	CA        module.Path       `param:"ca_path"`
	Cert      module.Path       `param:"client_cert"`
	Key       module.Path       `param:"client_key"`
	UseProxy  bool              `param:"use_proxy"`
}

func newClient(timeout int) client {
	return client{Agent: "ansible-httpget", Timeout: timeout, Verify: true, UseProxy: true}
}

// httpResult is the final response to a request. Its status is -1 if there was no response.
type httpResult struct {
	modules.Response
	url        string
	redirected bool
	msg        string
}

// newRequest builds a GET request from the parameters.
func (m *client) newRequest(c *module.Call, address string) modules.Request {
	r := modules.Request{
		Method: "GET", URL: address, Header: map[string]string{"User-Agent": m.Agent, "Accept-Encoding": "identity"},
		User: m.User, Password: m.Password, Deadline: maxDuration, Silence: toDuration(m.Timeout), MaxBody: maxDownloadSize,
		Insecure: !m.Verify, CA: string(m.CA), Cert: string(m.Cert), Key: string(cmp.Or(m.Key, m.Cert)),
	}
	if m.Force {
		r.Header["Cache-Control"] = "no-cache"
	}
	for name, text := range m.Headers {
		r.Header[textproto.CanonicalMIMEHeaderKey(name)] = text
	}
	if m.Password != "" {
		c.Hide(m.Password)
	}
	return r
}

// sendFollowing sends a request, and follows redirects if follow is set.
func (m *client) sendFollowing(ctx context.Context, c *module.Call, r modules.Request, follow bool) (httpResult,
	error) {
	at, err := url.Parse(r.URL)
	if err != nil {
		return httpResult{}, fmt.Errorf("url: %w", errors.Unwrap(err)) // omit the URL, which may contain a password
	}
	eager := m.ForceAuth
	if at.User != nil && r.User == "" {
		r.User, eager = at.User.Username(), true
		r.Password, _ = at.User.Password()
	}
	at.User = nil
	for hops := 0; ; hops++ {
		a := m.sendOnce(ctx, c, r, at, eager)
		a.redirected = hops > 0
		next, err := at.Parse(a.Header["Location"])
		if err != nil {
			return a, fmt.Errorf("%s redirects to something that is not a URL", at)
		}
		if !follow || hops == maxRedirects || !a.isRedirect(next) {
			return a, context.Cause(ctx)
		}
		r, at = redirectRequest(r, a.Status, at, next), next
	}
}

func (a httpResult) isRedirect(to *url.URL) bool {
	return slices.Contains([]int{301, 302, 303, 307, 308}, a.Status) && a.Header["Location"] != "" &&
		(to.Scheme == "http" || to.Scheme == "https")
}

// redirectRequest returns the request for a redirect. It drops credentials if the host changes or HTTPS is downgraded
// to HTTP.
func redirectRequest(r modules.Request, status int, from, to *url.URL) modules.Request {
	r.Header = maps.Clone(r.Header)
	if from.Host != to.Host || from.Scheme == "https" && to.Scheme != "https" {
		r.User, r.Password, r.Socket = "", "", ""
		maps.DeleteFunc(r.Header, func(name, _ string) bool { // any other header may hold a token
			return !slices.Contains([]string{
				"User-Agent", "Accept", "Accept-Encoding", "Content-Type", "Cache-Control", "If-Modified-Since",
			}, name)
		})
	}
	if status < 307 && r.Method != "HEAD" {
		r.Method, r.Body = "GET", nil
		delete(r.Header, "Content-Type")
	}
	return r
}

// sendOnce sends a request to one URL. If eager is set, the password is sent at once; otherwise it is sent after a 401
// response.
func (m *client) sendOnce(ctx context.Context, c *module.Call, r modules.Request, at *url.URL, eager bool) httpResult {
	if r.URL = at.String(); m.UseProxy && r.Socket == "" {
		r.Proxy = c.Proxy(at)
	}
	a, user := httpResult{url: r.URL}, r.User
	if !eager {
		r.User = ""
	}
	response, err := sendWhenListening(ctx, c.Host, r)
	if err != nil {
		a.Status, a.msg = -1, "Request failed: "+err.Error()
		return a
	}
	if r.User != user && response.Status == 401 {
		r.User = user
		return m.sendOnce(ctx, c, r, at, true)
	}
	a.Response, a.msg = *response, fmt.Sprintf("OK (%s bytes)", cmp.Or(response.Header["Content-Length"], "unknown"))
	if a.Status >= 300 {
		a.msg = fmt.Sprintf("HTTP Error %d: %s", a.Status, a.Reason)
	}
	return a
}

// maxListenWait is about the time that Ansible needs between two tasks. Roles rely on it when they start a service and
// query it in the next task.
const maxListenWait = 2 * time.Second

// sendWhenListening retries a refused connection. No part of the request has been sent then.
//
// Bounded: by the task's timeout.
func sendWhenListening(ctx context.Context, h modules.Host, r modules.Request) (response *modules.Response, err error) {
	err = poll.Retry(ctx, modules.Pause, 100*time.Millisecond, min(maxListenWait, r.Silence), func() (bool, error) {
		response, err = h.Send(ctx, r)
		return errors.Is(err, syscall.ECONNREFUSED), err
	})
	return response, err
}

// fileName returns the name for a download into a directory. Any directory part sent by the server is dropped.
func (a httpResult) fileName() string {
	_, parameters, _ := mime.ParseMediaType(a.Header["Content-Disposition"]) // empty if the header is malformed
	name := parameters["filename"]
	if at, err := url.Parse(a.url); err == nil {
		name = cmp.Or(name, at.Path)
	}
	if _, name = path.Split(name); name == "" || name == "." || name == ".." {
		return "index.html"
	}
	return name
}
