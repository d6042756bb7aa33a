package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const configPath = "/config"

// Config returns the dynamic configuration from etcd. Numbers are json.Number, to preserve their formatting.
func (a API) Config(ctx context.Context, r modules.Reader) (map[string]any, error) {
	response, err := a.getPath(ctx, r, configPath)
	if err != nil {
		return nil, err
	}
	if response.Status != statusOK {
		return nil, newRefusal("reading the settings", response)
	}
	decoder := json.NewDecoder(bytes.NewReader(response.Body))
	decoder.UseNumber()
	var live map[string]any
	if err := decoder.Decode(&live); err != nil {
		return nil, fmt.Errorf("the settings are not valid JSON: %w", err)
	}
	return live, nil
}

// PatchConfig changes the dynamic configuration; null removes a key.
func (a API) PatchConfig(ctx context.Context, h modules.Host, patch map[string]any) error {
	response, err := a.sendRequest(ctx, h, "PATCH", configPath, patch, 2*Deadline)
	if err != nil || response.Status == statusOK {
		return err
	}
	return newRefusal("changing the settings", response)
}

// SetPause pauses or resumes all members.
func (a API) SetPause(ctx context.Context, h modules.Host, pause bool) error {
	return a.PatchConfig(ctx, h, map[string]any{"pause": pause})
}

// Wake makes the member run its HA loop now instead of after loop_wait. It sends a patch that removes a nonexistent
// key: Patroni runs the loop after every patch, but this patch causes no write to etcd.
func (a API) Wake(ctx context.Context, h modules.Host) error {
	return a.PatchConfig(ctx, h, map[string]any{"pgrun_absent": nil})
}

// UpdateConfig reads the current settings, calls the differ callback to compute a patch, and sends the patch. It reads
// the settings right before patching, since someone may be editing them concurrently, and retries if Patroni reports a
// conflict.
func (a API) UpdateConfig(ctx context.Context, h modules.Host, differ func(live map[string]any) map[string]any) error {
	var refused *Refusal
	for range 3 {
		live, err := a.Config(ctx, h)
		if err != nil {
			return err
		}
		patch := differ(live)
		if len(patch) == 0 {
			return nil
		}
		err = a.PatchConfig(ctx, h, patch)
		if !errors.As(err, &refused) || refused.Status != statusConflict {
			return err
		}
	}
	return refused
}

// ForeseeConfig makes Config return these settings for the rest of a run in check mode.
func (a API) ForeseeConfig(settings map[string]any) (modules.Foreseen, error) {
	if err := a.checkAddress(); err != nil {
		return modules.Foreseen{}, err
	}
	body, err := json.Marshal(settings)
	return modules.Foreseen{Answers: map[string][]byte{a.Address.URL(configPath): body}}, err
}

// Meaning normalizes a value the way PostgreSQL and Patroni interpret it: 30 equals "30", and true equals "on" and
// "yes".
func Meaning(value any) string {
	text := fmt.Sprint(value)
	if number, ok := value.(json.Number); ok {
		text = number.String()
	}
	switch strings.ToLower(text) {
	case "true", "on", "yes":
		return "on"
	case "false", "off", "no":
		return "off"
	}
	return text
}

// Parameters returns the PostgreSQL parameters in the dynamic configuration.
func Parameters(shared map[string]any) map[string]any {
	below, _ := shared["postgresql"].(map[string]any)
	parameters, _ := below["parameters"].(map[string]any)
	return parameters
}

// LoopWait returns how long a member may take to pick up changed settings.
func LoopWait(live map[string]any) time.Duration {
	seconds, err := strconv.Atoi(Meaning(live["loop_wait"]))
	if err != nil {
		seconds = 10 // Patroni's default
	}
	return time.Duration(seconds) * time.Second
}

// In the dynamic configuration, the leader records the locales that the cluster uses but the inventory does not name.
// Hosts without a server read them from there.
const (
	ownKey     = "pgrun"
	localesKey = "locales"
)

// NotedLocales returns the locales recorded in the dynamic configuration, and whether pgrun's own key exists there yet.
func NotedLocales(live map[string]any) (locales []string, kept bool) {
	own, kept := live[ownKey].(map[string]any)
	text, _ := own[localesKey].(string)
	return strings.Fields(text), kept
}

// NoteLocales replaces the recorded locales.
func (a API) NoteLocales(ctx context.Context, h modules.Host, locales []string) error {
	note := map[string]any{localesKey: nil}
	if len(locales) > 0 {
		note[localesKey] = strings.Join(locales, " ")
	}
	return a.PatchConfig(ctx, h, map[string]any{ownKey: note})
}

// responseGrace is how long the other members may take after the first response. It spares healthy members an aborted
// request.
const responseGrace = 200 * time.Millisecond

// UsedLocales reads the locales recorded in the dynamic configuration from the first member that responds. The second
// result is false if no member responds. No request outlives the call.
func UsedLocales(ctx context.Context, r modules.Reader, members []runner.Peer) (locales []string, runs bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan map[string]any, len(members))
	for _, p := range members {
		go func() {
			api := Of(p)
			api.Deadline = Deadline / 2   // on new hosts, firewalls may drop the request
			live, _ := api.Config(ctx, r) // nil from a member that is down
			answers <- live
		}()
	}
	for range members {
		if live := <-answers; live != nil && !runs {
			locales, _ = NotedLocales(live)
			runs = true
			time.AfterFunc(responseGrace, cancel)
		}
	}
	return locales, runs
}
