// Package patroni runs PostgreSQL under Patroni. It creates the cluster on one
// member and makes the others its replicas, applies the settings that all members
// share, and restarts, upgrades and switches over one member at a time.
//
// The leader can change at any moment, so the inventory never names it. pgrun looks up the leader before every step
// that depends on it.
package patroni

import (
	"cmp"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in the registry.
const Name = "patroni"

// Role is the section `patroni`: failover settings and passwords.
type Role struct {
	// The password of the database role postgres. Required. It is used on the
	// host's own socket only: pg_hba.conf rejects postgres over TCP. All four
	// passwords here are printable ASCII of 16 characters or more, for instance
	// from `openssl rand -base64 24`.
	SuperuserPassword config.Secret `yaml:"superuser_password"`
	// The password of the database role replicator, with which replicas stream the
	// WAL. Required.
	ReplicationPassword config.Secret `yaml:"replication_password"`
	// The password of the database role rewind_user, which pg_rewind uses to rejoin a former leader. Required.
	RewindPassword config.Secret `yaml:"rewind_password"`
	// The password for REST API requests that change something (basic authentication, user patroni). Required: without it,
	// anyone who can reach the port could make the database run programs.
	RestapiPassword config.Secret `yaml:"restapi_password"`

	// The prefix of the cluster's keys in etcd. The default is Patroni's own.
	Namespace string `yaml:"namespace"`
	// The TCP port of the REST API on each host. The default is Patroni's own.
	RestPort int `yaml:"rest_port"`

	// The recovery time objective: how soon a lost leader is replaced. The presets are "fast" (about 5 s), "norm" (8 s),
	// "safe" (83 s) and "wide" (150 s). The first two need early_failover, and take up to 35 s and 41 s without it. The
	// shorter the time, the more easily a slow network triggers a failover. Use "norm" for one site, and "safe" or "wide"
	// across regions. The preset supplies the defaults of ttl, loop_wait, retry_timeout and primary_start_timeout.
	RTO string `yaml:"rto"`
	// Whether the replicas release the key of a leader that does not serve, instead of waiting until it expires. They do
	// so once its host has been silent for 2, 4, 10 or 20 s, by the rto preset. The default, "auto", means "on" with
	// "fast" and "norm". Neither has an effect while commits are asynchronous. "off" always waits. See
	// docs/failover.md.
	EarlyFailover string `yaml:"early_failover" config:"onoff"`
	// The lifetime of the leader key, in seconds. 0 uses the rto preset: 20, 30, 60 or 120. It must be at least 20, and at
	// least loop_wait plus twice retry_timeout.
	TTL int `yaml:"ttl"`
	// The seconds between two runs of Patroni's HA loop. 0 uses the rto preset: 5, 5, 10 or 20.
	LoopWait int `yaml:"loop_wait"`
	// The seconds for which etcd and PostgreSQL may be unreachable before the leader steps down. 0 uses the rto preset: 5,
	// 10, 20 or 30.
	RetryTimeout int `yaml:"retry_timeout"`
	// The seconds that a crashed leader has to restart before a replica takes over. 0 uses the rto preset: 15, 25, 45 or
	// 95. With Patroni's own default, 300, a leader that cannot start causes a five-minute outage. -1 sets Patroni's
	// value to 0: a replica takes over at once, without waiting for a crash recovery. With asynchronous replication, any
	// crash may then lose commits. Unless this is set, early_failover replaces a crashed leader after 2 s.
	PrimaryStartTimeout int `yaml:"primary_start_timeout"`
	// The highest rate, in MiB a second (1 to 1024), at which this host copies the leader or a standby cluster's source.
	// It counts the bytes after compression, and not the WAL. 0 is no limit. A copy from a backup is not limited.
	CopyMaxRateMB int `yaml:"copy_max_rate_mb"`

	// The maximum lag, in bytes, of a replica that may take over. With asynchronous replication, a failover can lose at
	// most this much WAL plus the WAL of the last ttl seconds. The default is two WAL segments (32 MiB); with a lower
	// value, a single segment switch can disqualify every replica.
	MaximumLagOnFailover int64 `yaml:"maximum_lag_on_failover"`
	// Whether a commit waits for a synchronous replica. With "off" it does not, and a failover may lose the last commits.
	// With "on" it waits for one replica, so an acknowledged commit survives the loss of the leader. "quorum" is like
	// "on", but waits for whichever replica confirms first; it needs Patroni 4. The default is "auto". With two or more
	// database hosts, "auto" means "quorum" if Patroni supports it on all of them, and "on" otherwise. It means "off" if
	// the only replica is delayed or has the tag nosync. Waiting adds one round trip to a commit. When no replica is left,
	// "on" and "quorum" continue without one, after a pause of up to ttl seconds.
	SynchronousMode string `yaml:"synchronous_mode" config:"onoff"`
	// Blocks commits while no synchronous replica is left, instead of continuing without one.
	SynchronousModeStrict bool `yaml:"synchronous_mode_strict"`
	// How many replicas confirm a commit. 0 means one, or as many as synchronous_site needs.
	SynchronousNodeCount int `yaml:"synchronous_node_count"`
	// Whether a commit waits for a member at a site other than the leader's (cluster.site). Without this, losing the
	// leader's site can lose commits, and Patroni then promotes no member. It adds a round trip between sites to each
	// commit. While no other site is reachable, commits do not wait for one. The default is true if three conditions hold:
	// commits are synchronous, etcd keeps its quorum after losing any one site, and synchronous_node_count is not set.
	SynchronousSite *bool `yaml:"synchronous_site"`

	// The locale of a new cluster; an existing one keeps its own. C.UTF-8 sorts by code point, so an update of the system
	// libraries cannot corrupt an index. pgrun generates any other locale on every host. Messages are in English whatever
	// the locale, unless postgres.parameters sets lc_messages.
	Locale string `yaml:"locale" elsewhere:"lc_collate lc_ctype"`
	// The locale provider of a new cluster: libc, icu or builtin. Setting icu_locale or builtin_locale implies it;
	// otherwise it is libc.
	LocaleProvider string `yaml:"locale_provider" config:"lower"`
	// The ICU locale of a new cluster, as a language tag: sv-SE, de-u-co-phonebk.
	ICULocale string `yaml:"icu_locale"`
	// The builtin locale of a new cluster: C or C.UTF-8, which need PostgreSQL 17, or PG_UNICODE_FAST, which needs 18.
	BuiltinLocale string `yaml:"builtin_locale"`
	// Whether the leader uses a watchdog, which resets the host when Patroni hangs. Without one, the old leader could keep
	// accepting writes after another member has taken over. "automatic" uses the host's watchdog device, or else loads the
	// kernel's softdog module; a container has neither. With "required", a host without a watchdog never becomes the
	// leader. "off" disables the watchdog.
	Watchdog string `yaml:"watchdog" config:"onoff"`
	// The watchdog's device.
	WatchdogDevice string `yaml:"watchdog_device"`
	// How many seconds before ttl expires the watchdog resets the host. The default is Patroni's own. -1 means half of
	// ttl. Only -1 guarantees that the host is down before another member is promoted, but it also lets a slow disk or
	// etcd trigger a reset more easily.
	WatchdogSafetyMargin int `yaml:"watchdog_safety_margin"`
	// The maximum age, in seconds, of a client transaction that a restart or switchover may abort. If one is older, pgrun
	// refuses before it touches a host. The default is longer than most transactions and shorter than a batch job. For one
	// run: -e '{patroni: {longest_transaction: 3600}}'.
	LongestTransaction int `yaml:"longest_transaction"`
	// Permanent replication slots, by name. Patroni keeps them on every member that can become the leader, so they survive
	// a failover, which loses any other slot. Patroni restarts the replicas once to copy a new
	// logical slot. Removing a slot from this list does not drop it; to drop it, set "state: absent".
	Slots map[string]Slot `yaml:"slots"`
	// Non-permanent logical slots that planned maintenance is allowed to lose. pgrun refuses to switch over, restart or
	// upgrade a leader that has such a slot unless the slot is listed here. For one run: -e '{patroni: {lose_slots:
	// [cdc]}}'. For a permanent slot, site.yml accepts the gap that a restore or a failover has left. In the inventory,
	// the name would therefore accept every later gap too.
	LoseSlots []string `yaml:"lose_slots"`
	// The unlogged tables that planned work may empty, such as caches: `[app.public.sessions]`, with the database first.
	// An entry may end with `*`, and `[all]` names every table. While another unlogged table has data, a restart leaves
	// the leader in place, and a switchover is refused. A failover empties all of them.
	LoseUnlogged []string `yaml:"lose_unlogged"`
	// Makes this host a delayed replica, which replays each commit after this delay, such as 1h. It implies the tags
	// nofailover, noloadbalance and nosync, and synchronous_mode auto does not count the host. Set it for one host. See
	// docs/clones.md#a-delayed-replica.
	RecoveryMinApplyDelay time.Duration `yaml:"recovery_min_apply_delay"`
	// Patroni's tags for this host.
	Tags Tags `yaml:"tags"`
	// What to do with unmanaged settings. These are settings that are missing from the inventory but were set in etcd
	// (patronictl edit-config), with ALTER SYSTEM, or in postgresql.conf. "report" warns about each one. "remove" reverts
	// them, except for slots and standby_cluster. "ignore" does neither. The default is "report", because the cluster may
	// depend on such a setting. A setting that the inventory does contain is always reverted to the inventory's value.
	// Settings made with ALTER ROLE or ALTER DATABASE are only reported; to reset them, add the "settings" key to that
	// role or database. Memberships that member_of lacks are only reported too.
	Unmanaged string `yaml:"unmanaged"`
	// Hosts to skip when bootstrapping a new cluster. Normally the bootstrap waits until every host has announced that it
	// holds no data. Listing a host here declares that none of its data is needed. If a listed host announces that it does
	// hold data, the run is refused: move the data away, or remove the host from the inventory. Clear this list once the
	// cluster is running.
	BootstrapWithout []string `yaml:"bootstrap_without"`

	// digests caches the result of sharedDigests for each postgres section. On the controller, hosts with identical
	// sections share an entry.
	digests map[*postgres.Role]rest.Shared
}

// Tags are Patroni's tags of a member.
type Tags struct {
	// Keeps the host from ever becoming the leader.
	NoFailover bool `yaml:"nofailover"`
	// Excludes the host from read-only load balancing.
	NoLoadBalance bool `yaml:"noloadbalance"`
	// Keeps the host from being a synchronous replica.
	NoSync bool `yaml:"nosync"`
	// Makes the host the preferred source of new replicas.
	CloneFrom bool `yaml:"clonefrom"`
	// The host from which this one streams, instead of the leader.
	ReplicateFrom string `yaml:"replicatefrom"`
	// Breaks a tie between replicas: the one with the higher number takes over. 0 selects the default, which is Patroni's
	// 1, or 2 for a host at cluster.preferred_site. Patroni before 3.2 ignores the priority, and it is not guaranteed with
	// synchronous_mode quorum; pgrun warns in both cases.
	FailoverPriority int `yaml:"failover_priority"`
	// Tags of your own, for balancers that read them.
	Custom map[string]string `yaml:"custom"`
}

// New returns the inventory's patroni section with its defaults.
func New() runner.Role {
	return &Role{
		Namespace: "/service", RestPort: 8008, RTO: "norm", EarlyFailover: earlyAuto,
		MaximumLagOnFailover: 32 << 20, SynchronousMode: synchronousAuto,
		LongestTransaction: 15, Locale: "C.UTF-8", Watchdog: "automatic", WatchdogDevice: "/dev/watchdog", WatchdogSafetyMargin: safetyMargin, Unmanaged: "report",
	}
}

// Publish returns what the other hosts need to know about this host: its Patroni and PostgreSQL addresses, and the
// settings that must match on all members.
func (r *Role) Publish(v *runner.View) any {
	postgres := postgresSection(v)
	return rest.Published{
		REST: r.asMember().Address(v, v.Host.Address), PostgresPort: postgres.Port, RTO: r.RTO, Shared: r.sharedAtSite(v),
		Synchronous: r.publishedMode(v), DataDir: postgres.DataDir,
		Delay: r.RecoveryMinApplyDelay, Auto: r.SynchronousMode == synchronousAuto,
		Locales:      strings.Join(r.namedLocales(postgres), " "),
		LogicalSlots: strings.Join(r.listLogicalSlots(), " "),
		Limits:       standbyLimits(v),
		Failover:     r.resolveTiming().Failover(),
		NoFailover:   r.effectiveTags().NoFailover, NoSync: r.effectiveTags().NoSync, Cascades: r.Tags.ReplicateFrom != "",
	}
}

// Claims returns the ports, units, packages and certificates that Patroni uses on its host.
func (r *Role) Claims(v *runner.View) runner.Claims {
	clients := []string{"postgres", "balancers"}
	if v.Size("backup") > 0 { // backup hosts query the API to learn which cluster they are backing up
		clients = append(clients, "backup")
	}
	var metrics []runner.Endpoint
	if v.Monitored() {
		clients = append(clients, runner.Monitors)
		metrics = []runner.Endpoint{{Job: Name, Address: r.asMember().Address(v, v.Host.Address)}}
	}
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.RestPort, Key: "rest_port", What: "Patroni's REST API", Unit: conf.Unit, Groups: clients,
			Networks: v.Partner().Networks("postgres"),
		}},
		Metrics:  metrics,
		Units:    []string{conf.Unit},
		Packages: member.Packages().Names,
		Objects:  sessions.ListObjects(v),

		AsksToHold:   true,
		Certificates: neededCertificates(v),
	}
}

// resolveTiming returns the timing preset that patroni.rto selects, overridden by any timing options that are set
// explicitly.
func (r *Role) resolveTiming() member.Timing {
	t := member.Presets()[r.RTO]
	t.TTL, t.LoopWait = cmp.Or(r.TTL, t.TTL), cmp.Or(r.LoopWait, t.LoopWait)
	t.RetryTimeout = cmp.Or(r.RetryTimeout, t.RetryTimeout)
	t.PrimaryStartTimeout = cmp.Or(r.PrimaryStartTimeout, t.PrimaryStartTimeout)
	if r.PrimaryStartTimeout == -1 { // 0 selects the preset
		t.PrimaryStartTimeout = 0
	}
	t.AwaitsRestart = r.PrimaryStartTimeout > 0
	t.IsEarly = r.EarlyFailover == earlyOn || r.EarlyFailover == earlyAuto && t.IsEarly
	return t
}

func (r *Role) asMember() member.Member {
	required := 0
	if r.SynchronousModeStrict {
		required = max(r.SynchronousNodeCount, 1)
	}
	return member.Member{
		Timing: r.resolveTiming(), Namespace: r.Namespace, RestPort: r.RestPort, Gate: r.healthGate,
		RestapiPassword: r.RestapiPassword, SuperuserPassword: r.SuperuserPassword, StrictReplicas: required,
		LoseUnlogged: r.LoseUnlogged,
	}
}

// healthGate returns the conditions for taking a member out of service: the rest of the cluster must be healthy.
func (r *Role) healthGate(v *runner.View) health.Gate {
	return health.Gate{
		Members: member.InService(v), Delayed: rest.Delayed(v), Synchronous: r.isSynchronous(v),
		Tags: map[string]map[string]any{v.Host.Name: r.effectiveTags().toMap()}, Sites: r.confirmingSites(v),
	}
}
