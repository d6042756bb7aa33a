package costrule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Timeout bounds each rule, so that a service that hangs does not hold up its repair.
const Timeout = 15 * time.Second

// Placeholders in the text of an Item. Merge replaces them.
const (
	Hosts    = "{hosts}"    // "db1, db2"
	Sessions = "{sessions}" // "12 open sessions"
)

// Unknown is the number of sessions that could not be counted.
const Unknown = -1

// Item is one host's share of a cost.
type Item struct {
	Key      string          `json:"key"`
	Kind     runner.CostKind `json:"kind"`
	Text     string          `json:"text"`
	Sessions int             `json:"sessions,omitempty"`
	// Outage is how long clients cannot write.
	Outage time.Duration `json:"outage,omitempty"`
	// IsEndless is set if clients cannot write until somebody reconfigures them.
	IsEndless bool   `json:"endless,omitempty"`
	Host      string `json:"-"` // set by the controller
}

// Estimate is the evaluation of one rule on one host.
type Estimate struct {
	*runner.Observer
	// Changes are the changed keys that the rule covers.
	Changes []runner.KeyChange

	kind  runner.CostKind
	items []Item
}

// Add records a cost. By default it has the kind of the rule.
func (e *Estimate) Add(item Item) {
	item.Kind = cmp.Or(item.Kind, e.kind)
	e.items = append(e.items, item)
}

// HasChanged reports whether a key is among the changes.
func (e *Estimate) HasChanged(key string) bool {
	return slices.ContainsFunc(e.Changes, func(c runner.KeyChange) bool { return c.Key == key })
}

// ChooseKey returns the first changed key that begins with prefix, or else the fallback.
func (e *Estimate) ChooseKey(prefix, fallback string) string {
	for _, change := range e.Changes {
		if strings.HasPrefix(change.Key, prefix) {
			return change.Key
		}
	}
	return fallback
}

// ReadOwnFile returns a file that pgrun has written. It returns "" for a file that is missing, or is a package's.
func (e *Estimate) ReadOwnFile(ctx context.Context, path string) (string, error) {
	text, err := e.ReadFile(ctx, path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if first, _, _ := strings.Cut(string(text), "\n"); !strings.Contains(first, "Written by pgrun") {
		return "", err
	}
	return string(text), err
}

// Evaluate returns the rule's costs on a host. If the host cannot be read in time, the cost of each changed key is
// reported as unknown.
func (r Rule) Evaluate(ctx context.Context, o *runner.Observer, changes []runner.KeyChange) []Item {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c runner.KeyChange) bool {
		return !r.Covers(c.Key) || !r.When.IsMet(c)
	})
	text := r.Text
	if r.Measure != nil {
		e := &Estimate{Observer: o, Changes: changes, kind: r.Kind}
		if r.measureInTime(ctx, e) == nil {
			return e.items
		}
		text = "the cost is unknown, because it could not be measured on " + Hosts
	}
	var items []Item
	for _, change := range changes {
		items = append(items, Item{Key: change.Key, Kind: r.Kind, Text: text})
	}
	return items
}

// measureInTime does not wait for Measure beyond the timeout, since a read from a hung disk cannot be canceled.
func (r Rule) measureInTime(ctx context.Context, e *Estimate) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				done <- fmt.Errorf("panic: %v", cause)
			}
		}()
		done <- r.Measure(ctx, e)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
