package patroni

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// How long clients may be unable to write when something else than the leader is lost.
const (
	// balancerPromise is how long another balancer may take to get the shared address, or
	// systemd to start the only one.
	balancerPromise = 10 * time.Second
	// etcdPromise is for an election in etcd. Patroni's leader goes on meanwhile.
	etcdPromise = 5 * time.Second
)

// promised returns how long clients may be unable to write, and by what.
func (r *Role) promised(what string) (time.Duration, string) {
	switch what {
	case service.Balancer:
		return balancerPromise, "when a balancer is lost"
	case service.Etcd:
		return etcdPromise, "when etcd elects another leader"
	}
	return r.promise(), "by patroni.rto: " + r.RTO
}

// judged says how long clients could not write, beside what is promised.
func (r *Role) judged(what string, outage time.Duration) string {
	promised, by := r.promised(what)
	return fmt.Sprintf("clients could not write for %s (the promise is at most %s, %s)", shortly(outage), seconds(promised), by)
}

// broken says which promise did not hold. Without a standby that confirms commits, the loss of
// a leader may cost the last of them.
func (r *Role) broken(what string, outage time.Duration, lost int, v *runner.View) string {
	var list []string
	if promised, _ := r.promised(what); outage > promised {
		list = append(list, r.judged(what, outage))
	}
	if lost > 0 && (what != service.Leader || r.waitsForStandby(v)) {
		list = append(list, fmt.Sprintf("%d acknowledged rows are lost", lost))
	}
	return strings.Join(list, "; ")
}

// closeDrill says whether the promise held, when everything is back.
func (r *Role) closeDrill(_ context.Context, t *runner.Target) error {
	switch {
	case r.drilled == nil:
		return nil
	case r.drilled.broken != "":
		return modules.Hint(fmt.Errorf("the promise did not hold: %s", r.drilled.broken), "`journalctl -u patroni` on the members has what took so long")
	}
	back := time.Since(r.drilled.began)
	t.Measured("everything is back and well, "+shortly(back)+" after the drill began", map[string]int64{"back_ms": back.Milliseconds()})
	return nil
}

func rowsLost(n int) string {
	switch n {
	case 0:
		return "none of them is lost"
	case 1:
		return "1 of them is lost"
	}
	return fmt.Sprintf("%d of them are lost", n)
}

// seconds writes a time that somebody has chosen.
func seconds(d time.Duration) string { return fmt.Sprintf("%g s", d.Seconds()) }

func shortly(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
