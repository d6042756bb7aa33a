// Package logmerge reads the logs of several hosts at once, and writes them as one sequence by time. It holds only a
// few entries of each host, so a slow output slows the hosts down.
package logmerge

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/command/internal/window"
	"github.com/pgrun/pgrun/internal/hostcmd/logstream"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Host is a host whose logs are read.
type Host struct {
	Name, Cluster string
	// Open opens a tunnel to the host.
	Open func(ctx context.Context) (io.ReadWriteCloser, error)
}

// Options select the entries.
type Options struct {
	Window   window.Window
	Services []hostlog.Service // none means all
	Routine  bool
	Follow   bool // go on with new entries until the context ends
}

// queueLength is how many messages of a host wait for the merge.
const queueLength = 16

// Run writes the hosts' logs. It returns the kinds of failures that it has reported, or the error of the output.
func Run(ctx context.Context, hosts []Host, o Options, out *Output) (failures map[advice.Kind]bool, err error) {
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var queues []chan message
	for i := range hosts {
		h := &hostReader{
			Options: o, host: &hosts[i], window: totalWindow / int64(len(hosts)), messages: make(chan message, queueLength),
		}
		queues, out.hostWidth = append(queues, h.messages), max(out.hostWidth, len(h.host.Name))
		readers.Go(func() {
			defer close(h.messages)
			h.run(ctx)
		})
	}
	if err := mergePast(queues, out); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return out.failures, nil
	}
	if o.Follow {
		return out.failures, mergeLive(ctx, queues, out)
	}
	return out.failures, out.finish(o, len(hosts))
}

// mergePast writes what the hosts had logged at the start. It waits for each host, so the order is exact.
func mergePast(queues []chan message, out *Output) error {
	type head struct {
		message
		queue chan message
	}
	var heads []head // the oldest is last
	advance := func(queue chan message) {
		if m, found := nextEntry(queue, out); found {
			at, _ := slices.BinarySearchFunc(heads, m.entry.Time, func(h head, t time.Time) int {
				return t.Compare(h.entry.Time)
			})
			heads = slices.Insert(heads, at, head{m, queue})
		}
	}
	for _, queue := range queues {
		advance(queue)
	}
	for len(heads) > 0 && out.err == nil {
		oldest := heads[len(heads)-1]
		heads = heads[:len(heads)-1]
		out.write(oldest.message)
		advance(oldest.queue)
	}
	return out.flush()
}

// flushDelay is how long the merge waits for a host before it shows what is in the output's buffer.
const flushDelay = 50 * time.Millisecond

// nextEntry returns a host's next entry of the past, and writes the notices before it.
func nextEntry(queue chan message, out *Output) (m message, found bool) {
	for {
		var isOpen bool
		select {
		case m, isOpen = <-queue:
		case <-time.After(flushDelay):
			_ = out.flush() // the output keeps its error
			m, isOpen = <-queue
		}
		if !isOpen || m.caughtUp || m.entry != nil {
			return m, m.entry != nil
		}
		out.write(m)
	}
}

const (
	// holdTime is how long a new entry waits for older ones of other hosts, which poll at other moments.
	holdTime = logstream.PollInterval * 5 / 4
	maxHeld  = 1000
)

// heldMessage is an entry that is written at the latest when it is due.
type heldMessage struct {
	message
	due time.Time
}

// mergeLive writes new entries. It waits for no host, so one that is late may be out of order.
func mergeLive(ctx context.Context, queues []chan message, out *Output) error {
	messages := joinQueues(ctx, queues)
	ticker := time.NewTicker(holdTime / 10)
	defer ticker.Stop()
	var held []heldMessage
	for out.err == nil {
		select {
		case <-ctx.Done():
			writeDue(held, time.Now().Add(holdTime), out)
			return out.flush()
		case now := <-ticker.C:
			held = writeDue(held, now, out)
			_ = out.flush() // the output keeps its error
		case m := <-messages:
			if m.entry == nil {
				out.write(m)
			} else if held = append(held, heldMessage{m, time.Now().Add(holdTime)}); len(held) >= maxHeld {
				held = writeDue(held, time.Now().Add(holdTime), out)
			}
		}
	}
	return out.err
}

// writeDue writes the entries that are due, and all that are older. It returns the others.
func writeDue(held []heldMessage, now time.Time, out *Output) []heldMessage {
	slices.SortStableFunc(held, func(a, b heldMessage) int { return a.entry.Time.Compare(b.entry.Time) })
	end := len(held)
	for end > 0 && held[end-1].due.After(now) {
		end--
	}
	for _, h := range held[:end] {
		out.write(h.message)
	}
	return slices.Delete(held, 0, end)
}

func joinQueues(ctx context.Context, queues []chan message) <-chan message {
	joined := make(chan message)
	for _, queue := range queues {
		go func() {
			for m := range queue {
				select {
				case joined <- m:
				case <-ctx.Done():
				}
			}
		}()
	}
	return joined
}
