package patroni

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/status/startup"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const pgpassPath = startup.Passfile

// configFile is Patroni's configuration. It is marshalled rather than templated, because a password may contain YAML
// syntax.
type configFile struct {
	Scope      string         `yaml:"scope"`
	Namespace  string         `yaml:"namespace"`
	Name       string         `yaml:"name"`
	Log        logging        `yaml:"log"`
	RestAPI    restAPI        `yaml:"restapi"`
	Etcd3      etcd3          `yaml:"etcd3"`
	Bootstrap  bootstrap      `yaml:"bootstrap"`
	PostgreSQL postgresql     `yaml:"postgresql"`
	Watchdog   watchdogConfig `yaml:"watchdog"`
	Tags       map[string]any `yaml:"tags,omitempty"`
}

// logging configures Patroni's log. It goes to standard error and so to journald, which adds timestamps.
type logging struct{ Level, Format string }

// restThreads is how many connections the REST API serves at once. The default in Patroni 4.0.8 and 4.1.1 is 5, so a
// few idle connections can use up the threads that the balancers' health checks need. Older versions ignore the key;
// newer ones read it at startup and reserve 512 kB per thread.
const restThreads = 64

type restAPI struct {
	Listen         string      `yaml:"listen"`
	ConnectAddress string      `yaml:"connect_address"`
	Authentication credentials `yaml:"authentication"`
	Allowlist      []string    `yaml:"allowlist"`
	IncludeMembers bool        `yaml:"allowlist_include_members"`
	Threads        int         `yaml:"thread_pool_size"`
	Certificate    string      `yaml:"certfile,omitempty"`
	Key            string      `yaml:"keyfile,omitempty"`
	Authority      string      `yaml:"cafile,omitempty"` // to verify the other members; patronictl uses it too
}

type credentials struct {
	Username string       `yaml:"username"`
	Password quotedString `yaml:"password"`
	// These control how the server is verified before the credentials are sent.
	SSLMode   string `yaml:"sslmode,omitempty"`
	Authority string `yaml:"sslrootcert,omitempty"`
}

// quotedString is always quoted in YAML, as in the files of earlier releases.
type quotedString string

// MarshalYAML returns the string in double quotes.
func (q quotedString) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: string(q)}, nil
}

type etcd3 struct {
	Hosts       []string `yaml:"hosts"`
	Protocol    string   `yaml:"protocol"`
	Certificate string   `yaml:"cert,omitempty"`
	Key         string   `yaml:"key,omitempty"`
	Authority   string   `yaml:"cacert,omitempty"`
}

// etcdOf returns etcd's client endpoints. All use the same protocol.
func etcdOf(v *runner.View) etcd3 {
	is := etcd3{Protocol: "http"}
	for _, endpoint := range api.Of(v, nil).Endpoints {
		is.Hosts, is.Protocol = append(is.Hosts, endpoint.Host.String()), endpoint.Scheme
	}
	return is
}

// bootstrap applies only when the cluster is created. After that the settings are in etcd, where the leader keeps them
// in sync with the inventory.
type bootstrap struct {
	DCS    settings.Map `yaml:"dcs"`
	InitDB []any        `yaml:"initdb"`
}

type postgresql struct {
	Listen         string                 `yaml:"listen"`
	ConnectAddress string                 `yaml:"connect_address"`
	DataDir        string                 `yaml:"data_dir"`
	BinDir         string                 `yaml:"bin_dir"`
	PgPass         string                 `yaml:"pgpass"`
	UseUnixSocket  bool                   `yaml:"use_unix_socket"`
	ReplicaSocket  bool                   `yaml:"use_unix_socket_repl"`
	Authentication map[string]credentials `yaml:"authentication"`
	Parameters     map[string]string      `yaml:"parameters"`
	HBA            []string               `yaml:"pg_hba"`
	Ident          []string               `yaml:"pg_ident,omitempty"`
	CreateReplica  []string               `yaml:"create_replica_methods"`
	FromBackup     map[string]any         `yaml:"from_backup,omitempty"`
	FromLeader     *replicaMethod         `yaml:"from_leader"`
	FromSource     *replicaMethod         `yaml:"from_source,omitempty"`
	BaseBackup     []any                  `yaml:"basebackup"` // for patronictl reinit --from-leader
	Callbacks      map[string]string      `yaml:"callbacks"`
	BinName        map[string]string      `yaml:"bin_name"`
	PrePromote     string                 `yaml:"pre_promote"`
	BeforeStop     string                 `yaml:"before_stop"`
}

type watchdogConfig struct {
	Mode         string `yaml:"mode"`
	Device       string `yaml:"device"`
	SafetyMargin int    `yaml:"safety_margin"`
	Identity     string `yaml:"identity,omitempty"` // not a Patroni key: see watchdog.Asked
}

// buildLocalParameters returns the PostgreSQL settings that are not kept in etcd.
func buildLocalParameters(v *runner.View, machine postgres.Machine, socket string) map[string]string {
	pg := postgresSection(v)
	local := pg.Local(machine)
	maps.Copy(local, listPrivateSettings(pg))
	local["unix_socket_directories"] = socket
	pinCommandSettings(local, pg, clusterSection(v).PostgresVersion, v.Host.Archive())
	setServerTLS(local, v)
	maps.Copy(local, hardening.Settings(v))
	return local
}

func (r *run) renderConfig(o *runner.Observer, machine postgres.Machine, limit settings.TempLimit) ([]byte, error) {
	pg, c := postgresSection(o.View), clusterSection(o.View)
	paths := pg.Paths(c.PostgresVersion, o.Cluster)
	api := runner.HTTP(o.Host.Address, r.RestPort).Host.String()
	f := configFile{
		Scope: o.Cluster, Namespace: r.Namespace, Name: o.Host.Name,
		Log: logging{Level: "INFO", Format: "%(levelname)s: %(message)s"},
		RestAPI: restAPI{
			Listen: api, ConnectAddress: api, Authentication: credentials{Username: rest.User,
				Password: quotedString(r.RestapiPassword.Reveal())},
			Allowlist: restAllowlist(o.View), IncludeMembers: true, Threads: restThreads,
		},
		Etcd3: etcdOf(o.View),
		Bootstrap: bootstrap{
			DCS: r.dynamicConfig(pg).WithTempLimit(limit).WithoutRemoved(),
			InitDB: append([]any{
				"data-checksums",
				map[string]string{"encoding": "UTF8"},
				map[string]string{"locale": r.Locale},
				map[string]string{"lc-messages": "C"}, // not a parameter, which would change existing clusters too
				map[string]string{"auth-local": "peer"},
				map[string]string{"auth-host": "scram-sha-256"},
			}, r.providerOptions()...),
		},
		PostgreSQL: postgresql{
			Listen:         fmt.Sprintf("%s:%d", listenAddresses(o.Host), pg.Port),
			ConnectAddress: runner.HTTP(o.Host.Address, pg.Port).Host.String(),
			DataDir:        paths.Data, BinDir: paths.Bin, PgPass: pgpassPath,
			// Patroni runs as postgres, so peer authentication needs no password.
			// The timeline query uses the socket too: over TCP it would go to localhost, which no certificate covers.
			UseUnixSocket: true, ReplicaSocket: true,
			Authentication: map[string]credentials{
				"superuser":   {Username: pgusers.Superuser, Password: quotedString(r.SuperuserPassword.Reveal())},
				"replication": r.upstreamLogin(pgusers.Replicator, r.ReplicationPassword),
				"rewind":      r.upstreamLogin(pgusers.RewindUser, r.RewindPassword),
			},
			Parameters:    buildLocalParameters(o.View, machine, paths.Socket),
			HBA:           hbaLines(o.View),
			Ident:         logins.ServerOf(o.View).IdentLines(),
			CreateReplica: []string{fromLeader},
			FromLeader:    r.newCopyMethod(replica.CopyLeader(), paths, copyplan.NoBackups),
			BaseBackup:    []any{map[string]string{"checkpoint": "fast"}},
			// These are set locally so that nobody can make Patroni run other programs by editing the configuration in etcd.
			Callbacks:  roleChangeCallbacks(o.Host, roleChangeCommand(paths, pg.Port, o.Host.Archive())),
			BinName:    watch.ListWrappers(c.PostgresVersion),
			PrePromote: watch.AddProof(fence.MayLead(o.View, freeSpaceCommand(paths.Data))),
			BeforeStop: beforeStop(paths),
		},
		Watchdog: watchdogConfig{Mode: r.Watchdog, Device: r.WatchdogDevice, SafetyMargin: r.effectiveMargin(),
			Identity: r.identity},
		Tags: r.allTags(o.View),
	}
	if archive := o.Host.Archive(); archive != nil {
		f.PostgreSQL.CreateReplica, f.PostgreSQL.FromLeader.Reason = []string{member.FromBackup, fromLeader}, ""
		f.PostgreSQL.FromBackup = map[string]any{"command": archive.Copy, "keep_data": true}
	}
	r.configureDelay(&f.PostgreSQL)
	f.setInternalTLS(o.View, r.staysPlain)
	f.setWALDir(paths.WAL)
	r.configureStandby(&f, o.View, paths)
	text, err := escape.YAML(f)
	return append([]byte(conf.Written), text...), err
}

// roleChangeCallbacks returns Patroni's on_role_change callback. The own parameter is the shell command that the
// callback runs last.
func roleChangeCallbacks(host runner.Peer, own string) map[string]string {
	var commands []string
	// The commands of the host's other services come first, so that clients reconnect immediately.
	for _, c := range host.Claims {
		commands = append(commands, c.RoleChange...)
	}
	return map[string]string{"on_role_change": "/bin/sh -c " + quote.Shell(strings.Join(append(commands, own), "; "))}
}

// toMap returns the tags in Patroni's format, omitting those that are off.
func (t Tags) toMap() map[string]any {
	tags := map[string]any{}
	for name, is := range map[string]bool{
		"nofailover": t.NoFailover, "noloadbalance": t.NoLoadBalance, "nosync": t.NoSync, "clonefrom": t.CloneFrom,
	} {
		if is {
			tags[name] = true
		}
	}
	if t.ReplicateFrom != "" {
		tags["replicatefrom"] = t.ReplicateFrom
	}
	if t.FailoverPriority != 0 {
		tags["failover_priority"] = t.FailoverPriority
	}
	for name, value := range t.Custom {
		tags[name] = quotedString(value)
	}
	return tags
}

// listenAddresses returns the addresses on which PostgreSQL listens. IPv6 addresses are bracketed, because a port
// follows.
func listenAddresses(host runner.Peer) string {
	address := host.Address.String()
	if host.Address.Is6() {
		address = "[" + address + "]"
	}
	return address + ",127.0.0.1"
}

// roleChangeCommand returns the shell command that Patroni runs when this member's role changes. The command's first
// argument is the new role.
func roleChangeCommand(p postgres.Paths, port int, to *runner.Archive) string {
	command := program.Line(archive.SwitchWAL(), `"$1"`, p.Bin+"/psql", p.Socket, strconv.Itoa(port))
	if to != nil {
		command += " && " + to.Inherit
	}
	return "{ " + command + "; } >/dev/null 2>&1"
}

// minFreeToPromote is the free space, in bytes, that a member needs to become the leader. Starting a new timeline
// creates a 16 MiB WAL segment and a history file.
const minFreeToPromote = 17 << 20

// freeSpaceCommand returns the free-space check that Patroni runs before promoting a member. If the check fails,
// Patroni releases the leader key, and the member does not try again for ttl seconds. Without the check, a leader with
// a full disk could hold the key forever: the server would start as a replica, stop for lack of space when promoted,
// and start again.
//
// The check is plain shell rather than a pgrun command, so that failover does not depend on pgrun's binary.
//
// After a failed check, another member takes over in quorum mode. In the other modes Patroni does not promote a member
// that may lack this member's commits, so an operator has to choose one (see the NoLeader alert).
func freeSpaceCommand(data string) string {
	return fmt.Sprintf(`/bin/sh -c 'test $(($(stat --file-system --format=%%a*%%S "%s/pg_wal"))) -ge %d'`, data,
		minFreeToPromote)
}

// beforeStop returns Patroni's before_stop command, which stops PostgreSQL with pg_ctl to shorten the outage. Patroni
// 3.0 does not support before_stop.
func beforeStop(p postgres.Paths) string {
	// If the postmaster still exists afterwards, Patroni sleeps for a second. So this waits for the process, which
	// outlives the PID file that pg_ctl would wait for. After the one-second timeout, Patroni stops the server as usual,
	// even if the member has lost the leader key.
	return fmt.Sprintf(`/bin/sh -c 'read -r pid <"%[2]s/postmaster.pid" && `+
		`%[1]s/pg_ctl stop --silent --mode=fast --no-wait --pgdata="%[2]s" && `+
		`timeout 1 tail --pid=$pid --sleep-interval=0.01 -f /dev/null'`, p.Bin, p.Data)
}

// allTags returns the member's Patroni tags: those from the inventory and those that pgrun adds.
func (r *Role) allTags(v *runner.View) map[string]any {
	own := r.effectiveTags()
	if preferredSite(v) != "" && !isAtOtherSite(v) && !own.NoFailover && own.FailoverPriority == 0 {
		own.FailoverPriority = preferredPriority
	}
	tags := own.toMap()
	// This tag tells the leader which tablespace directories this member has. pgrun creates the directories before it
	// writes Patroni's configuration.
	if locations := postgresSection(v).Locations(); len(locations) > 0 {
		tags[objects.FoldersTag] = strings.Join(locations, " ")
	}
	return tags
}
