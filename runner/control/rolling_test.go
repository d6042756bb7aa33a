package control

import (
	"slices"
	"strings"
	"testing"
)

// A rolling step may briefly affect other services too. The next step's gate therefore gets time to pass, even in
// another play.
func TestRollingStepAfterAnotherMayWait(t *testing.T) {
	l := newLab(t)
	var after []bool
	const play = "- {hosts: all, roles: [{role: thing, action: restart}]}\n"
	l.run(oneHost, play+play, func(o *Options) {
		o.Transport = fakeTransport(func(h fakeWorker) {
			h.writeLine(`{"hello":{}}`)
			h.readUntil("setup")
			h.writeLine(`{"ready":{}}`)
			for h.heard.Scan() {
				switch text := h.heard.Text(); {
				case strings.Contains(text, `"survey"`):
					h.writeLine(`{"surveyed":{"why":"due"}}`)
				case strings.Contains(text, `"turn"`):
					after = append(after, strings.Contains(text, `"after":true`))
					h.writeLine(`{"done":{}}`)
				}
			}
		})
	})
	if !slices.Equal(after, []bool{false, true}) {
		t.Errorf("may wait: %v", after)
	}
}
