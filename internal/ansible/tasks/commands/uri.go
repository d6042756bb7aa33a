package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

var jsonType = regexp.MustCompile(`(?i)[/+](json|javascript)\s*(;|$)`)

type uri struct {
	client
	files.Ownership
	Method  string      `param:"method"`
	Body    *yaml.Node  `param:"body"`
	Format  string      `param:"body_format" choices:"raw,json,form-urlencoded"`
	Codes   []int       `param:"status_code"`
	Content bool        `param:"return_content"`
	Follow  string      `param:"follow_redirects" choices:"safe,all,none,urllib2,yes,no"`
	Dest    module.Path `param:"dest"`
	Creates module.Path `param:"creates"`
	Removes module.Path `param:"removes"`
}

func newURI() module.Module {
	return &uri{client: newClient(30), Method: "GET", Format: "raw", Codes: []int{200}, Follow: "safe"}
}

// uriResult has a key for each response header.
type uriResult struct {
	module.Result
	keys object
}

func (r *uriResult) Keys() *yaml.Node { return r.keys.Node }

func (r *uriResult) MarshalJSON() ([]byte, error) {
	text, err := json.Marshal(r.Result)
	if err != nil {
		return nil, err
	}
	common, err := value.FromJSON(text)
	return value.JSON(value.Join(r.keys.Node, common)), err
}

func (m *uri) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	if c.Check {
		return &module.Result{Skipped: true, Msg: "This action (uri) does not support check mode."}, nil
	}
	r := &uriResult{keys: newObject()}
	name, is, err := (&program{Creates: m.Creates, Removes: m.Removes}).skipReason(ctx, c, c.AbsolutePath(ctx, ""))
	if err != nil {
		return nil, err
	}
	if name != "" {
		r.keys.setString("stdout", fmt.Sprintf("skipped, since '%s' %s", name, is))
		return r, nil
	}
	request := m.newRequest(c, m.URL)
	request.Method = strings.ToUpper(m.Method)
	if err := m.encodeBody(&request); err != nil {
		return nil, err
	}
	var dest destination
	if m.Dest != "" {
		dest = destinationOf(ctx, c, m.Dest)
		dest.setIfModifiedSince(request, m.Force)
	}
	start := time.Now()
	a, err := m.sendFollowing(ctx, c, request, m.shouldFollow(request.Method))
	if err != nil {
		return nil, err
	}
	m.fillResult(r, a)
	r.keys.setInt("elapsed", int(time.Since(start).Seconds()))
	return r, m.saveResponse(ctx, c, r, a, dest)
}

func (m *uri) shouldFollow(method string) bool {
	return m.Follow != "none" && m.Follow != "no" && (m.Follow != "safe" || method == "GET" || method == "HEAD")
}

// encodeBody sets the request body. A string is sent unchanged.
func (m *uri) encodeBody(r *modules.Request) error {
	kind := "application/x-www-form-urlencoded" // also Python's default for a raw body
	switch {
	case m.Body == nil:
	case m.Body.Kind == yaml.ScalarNode:
		r.Body = []byte(m.Body.Value)
	case m.Format == "form-urlencoded":
		text, err := encodeForm(m.Body)
		if err != nil {
			return err
		}
		r.Body = []byte(text)
	case !value.IsUTF8(m.Body):
		return fmt.Errorf("body: %w", value.ErrNotUTF8)
	default:
		r.Body = value.JSON(m.Body)
	}
	if m.Format == "json" {
		kind = "application/json"
	}
	if r.Header["Content-Type"] == "" && (m.Body != nil || m.Format != "raw") {
		r.Header["Content-Type"] = kind
	}
	return nil
}

// encodeForm URL-encodes a mapping or a list of pairs.
func encodeForm(body *yaml.Node) (string, error) {
	flat := body.Content
	if !value.IsMap(body) {
		flat = nil
		for _, pair := range body.Content {
			if len(pair.Content) != 2 {
				return "", errors.New("body: a form must be a mapping or a list of [name, value] pairs")
			}
			flat = append(flat, pair.Content...)
		}
	}
	var fields []string
	for pair := range slices.Chunk(flat, 2) {
		for _, item := range value.AsList(pair[1]) {
			if !value.IsNull(item) {
				fields = append(fields, url.QueryEscape(pair[0].Value)+"="+url.QueryEscape(jinja.Str(item)))
			}
		}
	}
	return strings.Join(fields, "&"), nil
}

func (m *uri) fillResult(r *uriResult, a httpResult) {
	for _, name := range slices.Sorted(maps.Keys(a.Header)) {
		// A response header must not set the keys that determine the task's status.
		key := strings.ReplaceAll(strings.ToLower(name), "-", "_")
		if !strings.Contains(key, "ansible_") && !slices.Contains([]string{"skipped", "rc", "unreachable"}, key) {
			r.keys.setString(key, a.Header[name])
		}
	}
	r.keys.setInt("status", a.Status).setString("url", a.url).set("redirected", value.Bool(a.redirected))
	if m.Content {
		r.keys.setString("content", string(a.Body))
	}
	if jsonType.MatchString(a.Header["Content-Type"]) && utf8.Valid(a.Body) {
		if data, err := value.FromJSON(a.Body); err == nil {
			r.keys.set("json", data)
		}
	}
	if r.Msg = a.msg; !slices.Contains(m.Codes, a.Status) {
		codes := strings.ReplaceAll(fmt.Sprint(m.Codes), " ", ", ")
		r.Failed, r.Msg = true, fmt.Sprintf("Status code was %d and not %s: %s", a.Status, codes, a.msg)
	}
}

func (m *uri) saveResponse(ctx context.Context, c *module.Call, r *uriResult, a httpResult, dest destination) error {
	if m.Dest == "" {
		return nil
	}
	if dest.isDir {
		dest.path = path.Join(dest.path, a.fileName())
	}
	if r.keys.setString("path", dest.path); r.Failed || a.Status == 304 || a.Status < 0 {
		return nil
	}
	r.Changed = true // as in Ansible, even if the content is the same
	return writeDownload(ctx, c, &r.Result, dest.path, a.Body, m.Ownership)
}
