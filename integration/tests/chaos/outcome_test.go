//go:build integration

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/integration/chaos"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// settleTimeout is for what ends by itself: the lease of a dead host's lock, a pooler's pause, a client's attempt.
const settleTimeout = 2 * time.Minute

// await repeats a check until it passes, and returns its last error.
func (r *round) await(timeout time.Duration, check func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := check()
		if err == nil || time.Now().After(deadline) || !pause(r.t.Context(), time.Second) {
			return err
		}
	}
}

// checkOutcome stops the clients.
func (r *round) checkOutcome() {
	// A failover may still be under way, so each try asks status again.
	if err := r.await(settleTimeout, func() error {
		return r.checkAgreement(r.repeatUntilDone(nil, "status"), 15*time.Second)
	}); err != nil {
		r.t.Error(err)
	}
	if err := r.await(settleTimeout, r.checkLeftovers); err != nil {
		r.t.Errorf("left behind: %v", err)
	}
	r.clients.stop()
	for _, h := range r.Databases() {
		if err := r.await(time.Minute, func() error { return r.checkRows(h) }); err != nil {
			r.t.Errorf("%s: %v", h.Name, err)
		}
	}
}

// checkAgreement gives the clients some time to confirm a result of pgrun status.
func (r *round) checkAgreement(result harness.Result, timeout time.Duration) error {
	status := chaos.Status{At: time.Now(), Healthy: result.Code == 0}
	for _, e := range result.Events {
		if e.Event == "status" && e.Role == "patroni" && e.Step == "role" && e.Why == "leader" {
			status.Leaders = append(status.Leaders, e.Host)
		}
	}
	err := r.await(timeout, func() error { return r.clients.history().CheckStatus(status, r.clients.endpoints) })
	if err != nil {
		r.logf("%v", err)
	}
	return err
}

func (r *round) checkRows(h *lab.Host) error {
	out, err := shell(r.t.Context(), h,
		fmt.Sprintf("runuser -u postgres -- psql -XAtd app -c 'SELECT id FROM history WHERE id > %d'", r.clients.firstID))
	if err != nil {
		return err
	}
	var stored []int64
	for field := range strings.FieldsSeq(out) {
		id, err := strconv.ParseInt(field, 10, 64)
		harness.Must(r.t, err)
		stored = append(stored, id)
	}
	return r.clients.history().CheckRows(stored)
}

func (r *round) checkLeftovers() error {
	var l chaos.Leftovers
	if err := r.readEtcd(r.t.Context(), &l); err != nil {
		return err
	}
	for _, h := range r.Hosts {
		lock, err := shell(r.t.Context(), h, findWorker)
		if err != nil {
			return err
		}
		if lock != "" {
			l.LockedHosts = append(l.LockedHosts, h.Name)
		}
	}
	for _, h := range r.Balancers() {
		if err := r.readBalancer(r.t.Context(), h, &l); err != nil {
			return err
		}
	}
	return l.Check()
}

const etcdctl = "etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/ssl/pgrun/ca.crt " +
	"--cert=/etc/ssl/pgrun/pgrun.crt --key=/etc/ssl/pgrun/pgrun.key "

func (c *cluster) readEtcd(ctx context.Context, l *chaos.Leftovers) error {
	out, err := shell(ctx, c.Databases()[0], etcdctl+"get --write-out=json --prefix /")
	if err != nil {
		return err
	}
	var all struct{ KVs []struct{ Key, Value []byte } }
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return err
	}
	var config []byte
	for _, kv := range all.KVs {
		switch key := string(kv.Key); {
		case key == "/pgrun/reference/turn", strings.HasPrefix(key, "/pgrun/reference/queue/"):
			l.LockKeys = append(l.LockKeys, key+" "+string(kv.Value))
		case strings.HasSuffix(key, "/reference/config"):
			config = kv.Value
		}
	}
	var patroni struct{ Pause bool }
	if err := json.Unmarshal(config, &patroni); err != nil {
		return fmt.Errorf("reading Patroni's configuration in etcd: %w", err)
	}
	l.PatroniPaused = patroni.Pause
	return nil
}

const (
	console = "runuser -u postgres -- psql -XAt -p 6432 -d pgbouncer "
	// showStat prints HAProxy's statistics.
	showStat = `python3 -c 'import socket, sys
s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); s.send(b"show stat\n"); print(s.makefile().read())' ` +
		"/run/haproxy/admin.sock"
	// inspectBalancer prints a line for each finding, which begins with its kind.
	inspectBalancer = `for dir in /run/pgbouncer /run/pgbouncer-process-2; do
  state=$(` + console + `-h $dir -c 'SHOW STATE')
  case $state in *'paused|no'*) ;; *) echo pooler $dir;; esac
done
stat=$(` + showStat + `)
echo "$stat" | awk -F, '$18 ~ /MAINT|DRAIN/ {print "server", $1 "/" $2}'
if command -v nft >/dev/null; then nft list tables | awk '/pgrun_handover/ {print "filter", $3}'; fi
ip -brief address show to $address | awk '{print "address", $1}'`
)

func (c *cluster) readBalancer(ctx context.Context, h *lab.Host, l *chaos.Leftovers) error {
	out, err := shell(ctx, h, "address="+c.Entry().String()+"\n"+inspectBalancer)
	if err != nil {
		return err
	}
	lists := map[string]*[]string{
		"pooler": &l.PausedPoolers, "server": &l.HeldServers, "filter": &l.HeldBalancers, "address": &l.VirtualIPAt,
	}
	for line := range strings.Lines(out) {
		kind, what, _ := strings.Cut(strings.TrimSpace(line), " ")
		*lists[kind] = append(*lists[kind], h.Name+" "+what)
	}
	return nil
}
