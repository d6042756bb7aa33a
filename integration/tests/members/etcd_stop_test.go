//go:build integration

package members

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// renewer holds a leader key with Patroni's own etcd client, and renews it every 20 ms at this host's member while a
// command runs. It prints how often Patroni would have demoted the leader.
const renewer = `
import logging, subprocess, sys, time, yaml
from patroni.dcs.etcd3 import Etcd3
from patroni.postgresql.mpp import get_mpp
logging.disable(logging.CRITICAL)
config = yaml.safe_load(open('/etc/patroni/config.yml'))['etcd3']
dcs = Etcd3(dict(config, namespace='/test/', scope=str(time.time()), name='renewer', ttl=20, loop_wait=0,
                 retry_timeout=8), get_mpp({}))
assert dcs.attempt_to_acquire_leader()
time.sleep(0.5)
cluster = dcs.get_cluster()
dcs._client.set_base_uri('https://%s:2379' % sys.argv[1])
command, failures, end = subprocess.Popen(sys.argv[2:], stdout=subprocess.DEVNULL), 0, None
while end is None or time.time() < end:
    failures += not dcs.update_leader(cluster, None)
    time.sleep(0.02)
    if end is None and command.poll() is not None:
        end = time.time() + 2
print(failures if command.returncode == 0 else 'the command has failed')
`

// TestEtcdStop stops and removes members of etcd while Patroni's client renews its lease there.
func TestEtcdStop(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "etcdstop", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	inventory, _, _ := strings.Cut(quorumInventory("db1 db2 db3", "db1 db2 db3"), "    balancers:")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory))
	c.Site(t).Want(t, 0)
	leader, started := c.Leader(t), c.PostmasterStartTimes(t)
	renewDuring := func(h *lab.Host, command ...string) string {
		return harness.Exec(t, h, append([]string{"python3", "-c", renewer, h.Address.String()}, command...)...)
	}
	const rounds = 5
	for range rounds {
		for _, h := range c.Hosts {
			if failures := renewDuring(h, "systemctl", "restart", "etcd"); failures != "0" {
				t.Errorf("failed renewals in a restart of etcd on %s: %s", h.Name, failures)
			}
		}
	}
	transfers := 0
	for _, h := range c.Hosts {
		log := harness.Exec(t, h, "journalctl", "--unit=etcd", "--output=cat")
		transfers += strings.Count(log, "leadership transfer finished")
		if strings.Contains(log, "Failed with result") {
			t.Errorf("systemd takes a stop of etcd on %s for a failure", h.Name)
		}
	}
	if transfers < rounds { // in each round, the leader is restarted at least once
		t.Errorf("etcd's leadership was transferred %d times in %d rounds", transfers, rounds)
	}
	t.Logf("measured: %d restarts of etcd, %d transfers of its leadership", rounds*len(c.Hosts), transfers)
	if now := c.PostmasterStartTimes(t); now[leader.Name] != started[leader.Name] || c.Leader(t).Name != leader.Name {
		t.Errorf("the leader %s was restarted or replaced", leader.Name)
	}

	// A member that is removed stops by itself. pgrun has transferred the leadership by then.
	departing := c.Host("db3")
	renewDuring(departing, "systemctl", "restart", "etcd")
	time.Sleep(5 * time.Second) // etcd refuses a removal until its members have been connected that long
	const etcdctl = "etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/ssl/pgrun/ca.crt " +
		"--cert=/etc/ssl/pgrun/pgrun.crt --key=/etc/ssl/pgrun/pgrun.key "
	remove := etcdctl + "member remove $(" + etcdctl + "member list | grep db3 | cut -d, -f1); sleep 2"
	if failures := renewDuring(departing, "sh", "-c", remove); failures != "0" {
		t.Errorf("failed renewals in the removal of db3: %s", failures)
	}
	if members := harness.Etcdctl(t, c.Host("db1"), "member", "list"); strings.Contains(members, "db3") {
		t.Errorf("db3 was not removed: %s", members)
	}
}
