package rest

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Beside the settings in etcd, the leader notes the locales that the cluster uses and the inventory
// does not name. Hosts without a server learn of them there.
const (
	ownKey     = "pgrun"
	localesKey = "locales"
)

// NotedLocales returns the locales that are noted among the settings of all members, and whether
// pgrun keeps notes there yet.
func NotedLocales(live map[string]any) (locales []string, kept bool) {
	own, kept := live[ownKey].(map[string]any)
	text, _ := own[localesKey].(string)
	return strings.Fields(text), kept
}

// NoteLocales replaces that note.
func (a API) NoteLocales(ctx context.Context, h modules.Host, locales []string) error {
	note := map[string]any{localesKey: nil}
	if len(locales) > 0 {
		note[localesKey] = strings.Join(locales, " ")
	}
	return a.PatchConfig(ctx, h, map[string]any{ownKey: note})
}

// UsedLocales reads the note from whichever member answers first. runs is false if none does.
func UsedLocales(ctx context.Context, r modules.Reader, members []runner.Peer) (locales []string, runs bool) {
	answers := make(chan map[string]any, len(members))
	for _, p := range members {
		go func() {
			api := Of(p)
			api.Deadline = Deadline / 2   // on new hosts, firewalls may drop the question
			live, _ := api.Config(ctx, r) // nil from a member that is down
			answers <- live
		}()
	}
	for range members {
		if live := <-answers; live != nil {
			locales, _ = NotedLocales(live)
			return locales, true
		}
	}
	return nil, false
}
