package repo

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/modules"
)

// Once returns a reader that asks `pgbackrest info` once for each repository, and repeats the answer or the
// failure. It is for one look at a host, not for a wait.
func Once(r modules.Reader) modules.Reader {
	return &once{Reader: r, answers: map[string]func() (*modules.Result, error){}}
}

type once struct {
	modules.Reader
	mu      sync.Mutex
	answers map[string]func() (*modules.Result, error) // by the command
}

func (o *once) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if len(c.Argv) < 2 || !slices.Equal(c.Argv[:2], []string{"pgbackrest", "info"}) {
		return o.Reader.Query(ctx, c)
	}
	key := strings.Join(c.Argv, " ")
	o.mu.Lock()
	answer, asked := o.answers[key]
	if !asked {
		answer = sync.OnceValues(func() (*modules.Result, error) { return o.Reader.Query(ctx, c) })
		o.answers[key] = answer
	}
	o.mu.Unlock() // a repository that hangs does not hold up the others
	return answer()
}
