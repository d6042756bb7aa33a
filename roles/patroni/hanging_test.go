package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
)

// A hanging Patroni is a fault: check mode must not report that nothing would change, nor keep repeating the request.
func TestAPatroniThatHangsCountsInCheckMode(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	asked := map[string]int{}
	m.Handle("*", "http://10.0.0.11:8008/*", func(r modules.Request) (*modules.Response, error) {
		asked[fmt.Sprint(r.Method, r.URL, r.Deadline)]++
		return nil, fmt.Errorf("%s %s: %w", r.Method, r.URL, &neterr.NoAnswerError{Within: 4 * time.Second})
	})
	steps, err := c.Apply(t, "db1", "patroni", m, true)
	if list := steps.Changed(); err != nil || len(list) != 1 || list[0] != "there is a leader" {
		t.Errorf("%v, counted %q\n%s", err, list, steps)
	}
	if !strings.Contains(steps.String(), "would wait: ") || len(asked) == 0 {
		t.Errorf("asked %v\n%s", asked, steps)
	}
	for question, times := range asked {
		if times > 1 {
			t.Errorf("%s was asked %d times", question, times)
		}
	}
}
