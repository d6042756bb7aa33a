//go:build integration

package chaos

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/integration/lab"
)

// scene is what a fault can strike.
type scene struct {
	*cluster
	victim, peer *lab.Host
	controller   *os.Process
}

// healFunc ends a fault. It is repeated until it succeeds, since the victim may be rebooting.
type healFunc func(context.Context) error

// fault is something that goes wrong.
type fault struct {
	name  string
	hosts victimKind
	// weight is its share of the rounds.
	weight int
	// inject fails if there is nothing to strike at the moment. It returns nil if there is nothing to heal.
	inject func(context.Context, scene) (healFunc, error)
}

// victimKind is where a fault can happen.
type victimKind int

const (
	onAny victimKind = iota
	onMember
	onBalancer
	onWorker // any host that takes part in the run
	onController
)

var faults = []fault{
	{"host killed", onAny, 5, killHost},
	{"host frozen", onAny, 4, func(ctx context.Context, s scene) (healFunc, error) {
		return s.victim.Unpause, s.victim.Pause(ctx)
	}},
	{"PostgreSQL killed", onMember, 2, kill(findPostmaster)},
	{"PostgreSQL frozen", onMember, 1, freeze(withChildren(findPostmaster))},
	{"Patroni killed", onMember, 2, kill(findMainPID("patroni"))},
	{"Patroni frozen", onMember, 1, freeze(findMainPID("patroni"))},
	{"etcd killed", onMember, 1, kill(findMainPID("etcd"))},
	{"etcd frozen", onMember, 1, freeze(findMainPID("etcd"))},
	{"HAProxy killed", onBalancer, 1, kill(withChildren(findMainPID("haproxy")))},
	{"HAProxy frozen", onBalancer, 1, freeze(withChildren(findMainPID("haproxy")))},
	{"PgBouncer killed", onBalancer, 1, kill(findMainPID("pgbouncer"))},
	{"PgBouncer frozen", onBalancer, 1, freeze(findMainPID("pgbouncer"))},
	{"keepalived killed", onBalancer, 1, kill(withChildren(findMainPID("keepalived")))},
	{"pgrun's worker killed", onWorker, 2, kill(findWorker)},
	{"pgrun's worker frozen", onWorker, 1, freeze(findWorker)},
	{"pgrun killed", onController, 4, func(_ context.Context, s scene) (healFunc, error) {
		return nil, s.controller.Kill()
	}},
	{"pgrun frozen", onController, 2, freezeController},
	{"one link cut", onAny, 3, func(ctx context.Context, s scene) (healFunc, error) {
		return cutLinks(ctx, s.victim, s.peer)
	}},
	// Clients and pgrun still reach the victim, so a deposed leader gets writes.
	{"all links to other hosts cut", onAny, 3, func(ctx context.Context, s scene) (healFunc, error) {
		return cutLinks(ctx, s.victim, s.listOthers(s.victim)...)
	}},
	{"SSH rejected", onAny, 2, func(ctx context.Context, s scene) (healFunc, error) {
		return filterInput(ctx, s.victim, "--protocol", "tcp", "--dport", "22", "--jump", "REJECT", "--reject-with",
			"tcp-reset")
	}},
	{"host unreachable", onAny, 2, func(ctx context.Context, s scene) (healFunc, error) {
		return filterInput(ctx, s.victim, "!", "--in-interface", "lo", "--jump", "DROP")
	}},
}

func (c *cluster) listOthers(h *lab.Host) []*lab.Host {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(other *lab.Host) bool { return other == h })
}

func killHost(ctx context.Context, s scene) (healFunc, error) {
	power := s.power[s.victim.Name]
	power.Lock()
	if err := s.victim.Kill(ctx); err != nil {
		power.Unlock()
		return nil, err
	}
	return func(context.Context) error { power.Unlock(); return nil }, nil
}

func freezeController(_ context.Context, s scene) (healFunc, error) {
	thaw := func(context.Context) error {
		if err := s.controller.Signal(syscall.SIGCONT); !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		return nil // it was already exiting
	}
	return thaw, s.controller.Signal(syscall.SIGSTOP)
}

// These scripts print process IDs.
const (
	findPostmaster = "head -qn 1 /var/lib/postgresql/*/reference/postmaster.pid"
	findWorker     = `lslocks --noheadings --output PID,PATH | awk '$2 == "/run/pgrun/lock" {print $1}'`
)

func findMainPID(unit string) string {
	return "systemctl show --value --property MainPID " + unit + " | grep -vx 0"
}

func withChildren(find string) string {
	return "p=$(" + find + "); echo $p; pgrep --parent $p"
}

// signal returns the processes that it found. Only the first must still exist.
func signal(ctx context.Context, h *lab.Host, name, find string) (pids string, err error) {
	return shell(ctx, h, "pids=$("+find+"); set -- $pids; kill -"+name+" $1; shift\n"+
		"for pid; do kill -"+name+" $pid || true; done; echo $pids")
}

func kill(find string) func(context.Context, scene) (healFunc, error) {
	return func(ctx context.Context, s scene) (healFunc, error) {
		_, err := signal(ctx, s.victim, "KILL", find)
		return nil, err
	}
}

func freeze(find string) func(context.Context, scene) (healFunc, error) {
	return func(ctx context.Context, s scene) (healFunc, error) {
		pids, err := signal(ctx, s.victim, "STOP", find)
		return func(ctx context.Context) error {
			_, err := shell(ctx, s.victim, "kill -CONT "+pids+" || true") // the run may have ended them
			return err
		}, err
	}
}

// cutLinks drops the packets between a host and its peers, in both directions.
func cutLinks(ctx context.Context, h *lab.Host, peers ...*lab.Host) (healFunc, error) {
	var addresses []string
	for _, peer := range peers {
		addresses = append(addresses, peer.Address.String())
	}
	list := strings.Join(addresses, ",")
	heal, err := filterInput(ctx, h, "--source", list, "--jump", "DROP")
	if err != nil {
		return nil, err
	}
	return heal, h.Iptables(ctx, "--append", "OUTPUT", "--destination", list, "--jump", "DROP")
}

// filterInput adds a rule to the packet filter. A reboot removes it too.
func filterInput(ctx context.Context, h *lab.Host, rule ...string) (healFunc, error) {
	return func(ctx context.Context) error { return h.Iptables(ctx, "--flush") },
		h.Iptables(ctx, append([]string{"--append", "INPUT"}, rule...)...)
}
