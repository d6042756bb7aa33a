// Package browser opens a page in headless Chromium, in a container without a network.
package browser

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/image"
)

// Window is the browser's window.
type Window struct {
	Width, Height int
	IsDark        bool
}

// View is what a page shows and does.
type View struct {
	Text            string
	Headings, Boxes []string // Boxes has the text of each box in the visible drawings
	Gaps            int      // in the timelines
	Overflows       []string // elements that reach beyond the window, or beyond their box
	MinTextHeight   float64  // in the drawings
	Active          []string // elements that run or load something
	Requests        []string
	IsDark          bool
	Height          int
}

//go:embed probe.js
var probe string

var (
	policy  = regexp.MustCompile(`<meta http-equiv="Content-Security-Policy"[^>]*>`)
	result  = regexp.MustCompile(`VIEW (%7B\S+) `)
	request = regexp.MustCompile(`"url":"[^"]+"`)
)

// Open describes a page. It removes the Content-Security-Policy, which would hide what the page attempts.
func (w Window) Open(ctx context.Context, page string) (view View, _ error) {
	page = policy.ReplaceAllString(page, "") + `<script id="probe">` + probe + "</script>"
	output, err := w.runChromium(ctx, page, "--dump-dom --log-net-log=net.json", "cat out net.json")
	if err != nil {
		return view, err
	}
	found := result.FindStringSubmatch(output)
	if found == nil {
		return view, fmt.Errorf("the probe did not run: %.500s", output)
	}
	text, err := url.PathUnescape(found[1])
	if err != nil {
		return view, err
	}
	view.Requests = request.FindAllString(output, -1)
	err = json.Unmarshal([]byte(text), &view)
	return view, err
}

// TakeScreenshot returns a PNG file.
func (w Window) TakeScreenshot(ctx context.Context, page string) (string, error) {
	return w.runChromium(ctx, page, "--screenshot=page.png", "cat page.png")
}

// Print returns the text of the printed page.
func (w Window) Print(ctx context.Context, page string) (string, error) {
	return w.runChromium(ctx, page, "--print-to-pdf=page.pdf", "pdftotext -raw page.pdf -")
}

func (w Window) runChromium(ctx context.Context, page, flags, then string) (string, error) {
	name, err := image.Make(ctx, "browser", "trixie")
	if err != nil {
		return "", err
	}
	if w.IsDark {
		flags += " --blink-settings=preferredColorScheme=0"
	}
	script := fmt.Sprintf("cd /tmp; cat >page.html; chromium-headless-shell --no-sandbox --disable-gpu --hide-scrollbars "+
		"--disable-dev-shm-usage --window-size=%d,%d %s file:///tmp/page.html >out; %s", w.Width, w.Height, flags, then)
	return docker.Run(ctx, strings.NewReader(page), "docker", "run", "--rm", "--interactive", "--network=none", name,
		"sh", "-ec", script)
}
