package pgbouncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// maxWaitSeconds is how long a client may wait for a connection before that is a fault. A pool that is only busy hands
// connections on within milliseconds.
const maxWaitSeconds = 5

// queue is the clients that wait for one database, in all processes.
type queue struct {
	database string
	waiting  int
	seconds  int            // that the first has waited
	held     map[string]int // server connections in use, by role
}

// readQueues returns the databases whose clients have waited too long, given the rows of SHOW POOLS.
func readQueues(pools []map[string]string) (queues []queue) {
	all := map[string]queue{}
	for _, pool := range pools {
		q, known := all[pool["database"]]
		if !known {
			q = queue{database: pool["database"], held: map[string]int{}}
		}
		q.waiting, q.seconds = q.waiting+number(pool["cl_waiting"]), max(q.seconds, number(pool["maxwait"]))
		if active := number(pool["sv_active"]); active > 0 {
			q.held[pool["user"]] += active
		}
		all[q.database] = q
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if q := all[name]; q.waiting > 0 && q.seconds >= maxWaitSeconds {
			queues = append(queues, q)
		}
	}
	return queues
}

// number returns the value of a console's column, or 0 if this version does not have the column.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// findQueues reports clients that wait for a connection. It never fails a run: the load is the application's.
func (r *Role) findQueues(ctx context.Context, o *runner.Observer) (findings []runner.Finding) {
	pools, _ := r.readPools(ctx, o) // statusFacts reports this error
	queues := readQueues(pools)
	if len(queues) == 0 {
		return nil
	}
	server := findServer(ctx, o)
	for _, q := range queues {
		f := runner.Finding{
			Code: fault.PoolFull, Layer: runner.LayerClients, Hinders: poolerAbilities(o.View), Hosts: []string{o.Host.Name},
			Harm: "clients wait for a connection",
		}
		if server.Name == "" {
			f.Hosts = append(f.Hosts, runner.Names(o.Group("postgres"))...)
		} else if server.Name != o.Host.Name {
			f.Hosts = append(f.Hosts, server.Name)
		}
		if len(q.held) == 0 || server.Name == "" || isReservedName(q.database) {
			return append(findings, q.explainNoServer(ctx, o, f)) // the other databases wait for the same reason
		}
		findings = append(findings, r.explainFullPool(o.View, q, server, f))
	}
	return findings
}

// findServer returns the member to which this pooler connects, or the zero Peer if there is no leader.
func findServer(ctx context.Context, o *runner.Observer) runner.Peer {
	if !pooling.IsOnBalancer(o.View) {
		return o.Host
	}
	reader := pki.FolderOf(o.View).Reader(o)
	for _, p := range o.Group("postgres") {
		if node, _ := rest.Of(p).Node(ctx, reader); node.HoldsLock() && node.Up() {
			return p
		}
	}
	return runner.Peer{}
}

// poolerAbilities returns what clients do through this host's pooler.
func poolerAbilities(v *runner.View) runner.Ability {
	if pooling.IsOnBalancer(v) {
		return runner.Writes
	}
	return runner.Writes | runner.Reads
}

func (q queue) describeWait() string {
	clients := fmt.Sprintf("%d clients have", q.waiting)
	if q.waiting == 1 {
		clients = "1 client has"
	}
	return fmt.Sprintf("%s waited up to %d s", clients, q.seconds)
}

// explainNoServer describes clients that wait although no other client holds a connection to a running server.
func (q queue) explainNoServer(ctx context.Context, o *runner.Observer, f runner.Finding) runner.Finding {
	f = f.Cure("PgBouncer gets no connection to PostgreSQL", journald.NoCure(o.Host.Name, allUnits)).
		Explain("%s. %s", q.describeWait(), journald.Quote(ctx, o, allUnits, time.Now().Add(-lookupWindow)))
	f.Code, f.Settles = fault.PoolerNoServer, 10*time.Second
	return f
}

// explainFullPool names the role that holds most connections of a pool, and how to take them away.
func (r *Role) explainFullPool(v *runner.View, q queue, server runner.Peer, f runner.Finding) runner.Finding {
	role := slices.MaxFunc(slices.Sorted(maps.Keys(q.held)), func(a, b string) int {
		return cmp.Compare(q.held[a], q.held[b])
	})
	database := resolveAlias(v, q.database)
	sessions := psql.Sessions{
		Server: server, Role: role, Database: database, InTransaction: r.PoolModeOf(role, database) != sessionMode,
	}
	f.Object = journald.Clean(q.database)
	f.Harm = fmt.Sprintf("clients of database %q wait for a connection", journald.Clean(database))
	return f.Cure(fmt.Sprintf("the pool of database %q is full", journald.Clean(database)),
		sessions.AdviseEnd().Say("; or, if all of them are busy, raise pgbouncer.pool_size")).
		Explain("%s. Role %q holds %d connections.", q.describeWait(), journald.Clean(role), q.held[role])
}

// findClientLimit reports a process that rejects clients, or is about to.
func (r *Role) findClientLimit(ctx context.Context, o *runner.Observer) []runner.Finding {
	all, _ := runningProcesses(ctx, o) // statusFacts reports these errors
	for _, p := range all {
		pools, _ := r.showTable(ctx, o, p, poolsTable)
		total, most := 0, map[string]string{}
		for _, pool := range pools {
			if total += countClients(pool); countClients(pool) > countClients(most) {
				most = pool
			}
		}
		if total*100 < r.MaxClients*nearlyAllPercent {
			continue
		}
		f := runner.Finding{Code: fault.PoolerClientLimit, Layer: runner.LayerClients, Kind: runner.FaultCause}
		what := fmt.Sprintf("PgBouncer has %d of at most %d clients", total, r.MaxClients)
		if total >= r.MaxClients {
			what, f.Hinders = what+", so it rejects new ones", poolerAbilities(o.View)
			f.Harm = "new clients are rejected"
		}
		cure := advice.Say("end the clients that are not needed; or raise pgbouncer.max_clients")
		return []runner.Finding{f.Cure(what, cure).Explain("Role %q has %d clients in database %q.",
			journald.Clean(most["user"]), countClients(most), journald.Clean(most["database"]))}
	}
	return nil
}

// showLimits is the action queries.Limits. Clients that pile up for lack of a server are not the application's doing.
func (r *Role) showLimits(ctx context.Context, o *runner.Observer) (answer queries.Reached, _ error) {
	if slices.ContainsFunc(r.findQueues(ctx, o), func(f runner.Finding) bool { return f.Code == fault.PoolerNoServer }) {
		return answer, nil
	}
	kind := queries.MemberLimit
	if pooling.IsOnBalancer(o.View) {
		kind = queries.PoolerLimit
	}
	for _, f := range r.findClientLimit(ctx, o) {
		answer = queries.Reached{kind: f.What.String()}
	}
	return answer, nil
}

// findServerLimit returns the limit that keeps this pooler from opening server connections, or "".
func findServerLimit(ctx context.Context, o *runner.Observer) string {
	for _, l := range queries.ListLimits(ctx, o.Controller) {
		if l.Kind == queries.BalancerLimit && l.Host == o.Host.Name ||
			l.Kind == queries.MemberLimit && l.Host == findServer(ctx, o).Name {
			return l.String()
		}
	}
	return ""
}

// nearlyAllPercent is the share of max_clients from which the status warns.
const nearlyAllPercent = 95

func countClients(pool map[string]string) int {
	return number(pool["cl_active"]) + number(pool["cl_waiting"])
}
