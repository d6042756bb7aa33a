package patroni

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/region"
	"github.com/pgrun/pgrun/roles/patroni/internal/settings"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

const pgpassPath = "/var/lib/postgresql/patroni.pgpass"

// file is Patroni's configuration. It is marshalled and not made from a template,
// since a password may contain YAML syntax.
type file struct {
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

// logging goes to standard error, and so to the journal, which adds the time.
type logging struct{ Level, Format string }

// restThreads is how many connections the REST API serves at once. Patroni 4.0.8 and 4.1.1 limit
// them to 5, and each silent one keeps its thread from the balancers' checks. Older versions
// ignore the key; newer ones read it at their start, and reserve 512 kB for each thread.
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
	Authority      string      `yaml:"cafile,omitempty"` // of the other members, and for patronictl
}

type credentials struct {
	Username string `yaml:"username"`
	Password quoted `yaml:"password"`
	// How the server is verified to which they are sent.
	SSLMode   string `yaml:"sslmode,omitempty"`
	Authority string `yaml:"sslrootcert,omitempty"`
}

// quoted is a text that is always quoted: Patroni reads YAML 1.1, which takes more
// plain words for other types than the encoder knows.
type quoted string

// MarshalYAML returns the text in double quotes.
func (q quoted) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: string(q)}, nil
}

type etcd3 struct {
	Hosts       []string `yaml:"hosts"`
	Protocol    string   `yaml:"protocol"`
	Certificate string   `yaml:"cert,omitempty"`
	Key         string   `yaml:"key,omitempty"`
	Authority   string   `yaml:"cacert,omitempty"`
}

// etcdOf returns where etcd's members answer. All have the same protocol.
func etcdOf(v *runner.View) etcd3 {
	is := etcd3{Protocol: "http"}
	for _, endpoint := range api.Of(v, nil).Endpoints {
		is.Hosts, is.Protocol = append(is.Hosts, endpoint.Host.String()), endpoint.Scheme
	}
	return is
}

// bootstrap counts only when the cluster is made. Later its settings are in etcd,
// where the leader keeps them as the inventory describes them.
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
	CreateReplica  []string               `yaml:"create_replica_methods"`
	FromBackup     map[string]any         `yaml:"from_backup,omitempty"`
	FromSource     *replicaMethod         `yaml:"from_source,omitempty"`
	BaseBackup     []any                  `yaml:"basebackup"`
	Callbacks      map[string]string      `yaml:"callbacks"`
	BinName        map[string]string      `yaml:"bin_name"`
	PrePromote     string                 `yaml:"pre_promote"`
	BeforeStop     string                 `yaml:"before_stop"`
}

type watchdogConfig struct {
	Mode         string `yaml:"mode"`
	Device       string `yaml:"device"`
	SafetyMargin int    `yaml:"safety_margin"`
	Identity     string `yaml:"identity,omitempty"` // not Patroni's: see watchdog.Asked
}

func (r *Role) render(o *runner.Observer, machine postgres.Machine) ([]byte, error) {
	pg, c := postgresSection(o.View), clusterSection(o.View)
	paths := pg.Paths(c.PostgresVersion, o.Cluster)
	local := pg.Local(machine)
	local["unix_socket_directories"] = paths.Socket
	pin(local, pg, c.PostgresVersion, o.Host.Archive())
	tls(local, o.View)
	api := runner.HTTP(o.Host.Address, r.RestPort).Host.String()
	f := file{
		Scope: o.Cluster, Namespace: r.Namespace, Name: o.Host.Name,
		Log: logging{Level: "INFO", Format: "%(levelname)s: %(message)s"},
		RestAPI: restAPI{
			Listen: api, ConnectAddress: api, Authentication: credentials{Username: rest.User, Password: quoted(r.RestapiPassword.Reveal())},
			Allowlist: allowlist(o.View), IncludeMembers: true, Threads: restThreads,
		},
		Etcd3: etcdOf(o.View),
		Bootstrap: bootstrap{
			DCS: r.settings(pg).WithoutRemoved(),
			InitDB: append([]any{
				"data-checksums",
				map[string]string{"encoding": "UTF8"},
				map[string]string{"locale": r.Locale},
				map[string]string{"auth-local": "peer"},
				map[string]string{"auth-host": "scram-sha-256"},
			}, r.providerOptions()...),
		},
		PostgreSQL: postgresql{
			Listen:         fmt.Sprintf("%s:%d", listen(o.Host), pg.Port),
			ConnectAddress: runner.HTTP(o.Host.Address, pg.Port).Host.String(),
			DataDir:        paths.Data, BinDir: paths.Bin, PgPass: pgpassPath,
			// Patroni runs as postgres, so peer authentication needs no password.
			// No certificate has the name localhost, at which it would ask for the timeline.
			UseUnixSocket: true, ReplicaSocket: true,
			Authentication: map[string]credentials{
				"superuser":   {Username: postgres.Superuser, Password: quoted(r.SuperuserPassword.Reveal())},
				"replication": r.leader(postgres.Replicator, r.ReplicationPassword),
				"rewind":      r.leader(postgres.RewindUser, r.RewindPassword),
			},
			Parameters:    local,
			HBA:           hba(o.View),
			CreateReplica: []string{"basebackup"},
			BaseBackup:    []any{map[string]string{"checkpoint": "fast"}},
			// Patroni runs no other programs, whatever etcd says.
			Callbacks: callbacks(o.Host, promoted(paths, pg.Port, o.Host.Archive())), BinName: map[string]string{},
			PrePromote: region.MayLead(o.View, hasRoom(paths.Data)), BeforeStop: beforeStop(paths),
		},
		Watchdog: watchdogConfig{Mode: r.Watchdog, Device: r.WatchdogDevice, SafetyMargin: r.margin(), Identity: r.identity},
		Tags:     r.allTags(o.View),
	}
	if archive := o.Host.Archive(); archive != nil {
		f.PostgreSQL.CreateReplica = []string{fromBackup, "basebackup"}
		f.PostgreSQL.FromBackup = map[string]any{"command": archive.Copy, "keep_data": true}
	}
	r.delay(&f.PostgreSQL)
	f.between(o.View)
	f.keepsWAL(paths.WAL)
	r.replicate(&f, o.View, paths)
	text, err := yaml.Marshal(f)
	return append([]byte(conf.Written), text...), err
}

// callbacks are what Patroni runs when its member has become the leader or a replica: what roles of this
// host need, so that clients connect anew at once, and then what Patroni itself needs.
func callbacks(host runner.Peer, own string) map[string]string {
	var commands []string
	for _, c := range host.Claims {
		commands = append(commands, c.RoleChange...)
	}
	return map[string]string{"on_role_change": "/bin/sh -c '" + strings.Join(append(commands, own), "; ") + "'"}
}

// wanted returns the tags as Patroni writes them, without those that are off.
func (t Tags) wanted() map[string]any {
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
		tags[name] = quoted(value)
	}
	return tags
}

// listen returns the addresses at which PostgreSQL listens. Those of IPv6 have
// brackets, since a port follows.
func listen(host runner.Peer) string {
	address := host.Address.String()
	if host.Address.Is6() {
		address = "[" + address + "]"
	}
	return address + ",127.0.0.1"
}

// promoted returns the command of the shell that Patroni runs when its member's role has changed. As its
// first argument it gets the new role.
func promoted(p postgres.Paths, port int, to *runner.Archive) string {
	command := program.Line(archive.SwitchWAL(), `"$1"`, p.Bin+"/psql", p.Socket, strconv.Itoa(port))
	if to != nil {
		command += " && " + to.Inherit
	}
	return "{ " + command + "; } >/dev/null 2>&1"
}

// roomToLead is the free space in bytes without which no member can become the leader: a new timeline
// begins with a segment of its own, which has 16 MiB, and a file with its history.
const roomToLead = 17 << 20

// hasRoom returns the command that Patroni runs before a member becomes the leader. If it fails,
// Patroni gives up the leader's key, and this member does not try again for a while (ttl). Without it,
// a leader whose disk is full could keep the key for ever: it starts as a replica, since that needs no
// space, and stops as soon as it leads.
//
// It is no verb, so that no failover depends on pgrun's binary.
//
// In quorum mode another member takes over. In the other modes Patroni lets nobody lead who may lack
// commits of this member, so that an operator has to choose (see the alert NoLeader).
func hasRoom(data string) string {
	return fmt.Sprintf(`/bin/sh -c 'test $(($(stat --file-system --format=%%a*%%S "%s/pg_wal"))) -ge %d'`, data,
		roomToLead)
}

// beforeStop returns the command that Patroni runs before it stops the server itself. Patroni looks
// only once a second whether the server has stopped, and clients wait meanwhile for the next leader.
// pg_ctl looks ten times a second. Whatever has not stopped after a second, Patroni stops as it would
// without this, also where it stops a server that has lost the leader's key. Patroni 3.0 does not
// know the setting.
func beforeStop(p postgres.Paths) string {
	return fmt.Sprintf("%s/pg_ctl stop --silent --mode=fast --timeout=1 --pgdata=%s", p.Bin, p.Data)
}

// allTags returns the section's tags, with the priority of the preferred site unless the section decides, and the tag
// that tells the leader of this member's folders. These are made before Patroni's configuration is written.
func (r *Role) allTags(v *runner.View) map[string]any {
	own := r.tags()
	if preferredSite(v) != "" && !elsewhere(v) && !own.NoFailover && own.FailoverPriority == 0 {
		own.FailoverPriority = preferredPriority
	}
	tags := own.wanted()
	if locations := postgresSection(v).Locations(); len(locations) > 0 {
		tags[postgres.FoldersTag] = strings.Join(locations, " ")
	}
	return tags
}
