package imports

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

func TestThePortsFlagIsWrittenOnceForEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told, _ := json.Marshal(rest.Published{REST: runner.HTTP(netip.MustParseAddr("10.0.0.1"), 8008)})
		host := runner.Peer{Name: "db1", Told: map[string]json.RawMessage{"patroni": told}}
		target := &runner.Target{Observer: &runner.Observer{View: runner.NewView("orders", host, nil, nil, nil)}}
		// A former leader's clock was ahead.
		h, configs := fake.New(), []string{`{"pgrun":{"import":{"closed":false,"serial":9000000000000}}}`}
		h.Handle("*", "http://10.0.0.1:8008/config", func(r modules.Request) (*modules.Response, error) {
			if r.Method == "PATCH" {
				configs = append(configs, string(r.Body))
			}
			return &modules.Response{Status: 200, Body: []byte(configs[len(configs)-1])}, nil
		})
		for _, isClosed := range []bool{true, true, false, false} {
			if err := setClosed(t.Context(), h, target, member.Member{}, isClosed); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if err := forgetClosed(t.Context(), h, target, member.Member{}); err != nil {
				t.Fatal(err)
			}
		}
		const want = `{"pgrun":{"import":{"closed":true,"serial":9000000000001}}}
{"pgrun":{"import":{"closed":false,"serial":9000000000002}}}
{"pgrun":{"import":null}}`
		if got := strings.Join(configs[1:], "\n"); got != want {
			t.Errorf("the patches:\n%s", got)
		}
	})
}
