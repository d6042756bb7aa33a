package patroni

import (
	"path"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func postgresSection(v *runner.View) *postgres.Role { return runner.Section[*postgres.Role](v) }

func clusterSection(v *runner.View) *cluster.Role { return runner.Section[*cluster.Role](v) }

var (
	namespaceForm = regexp.MustCompile(`^/[A-Za-z0-9._/-]+$`)
	localeForm    = regexp.MustCompile(`^[A-Za-z0-9_.@-]+$`)
	deviceForm    = regexp.MustCompile(`^watchdog[0-9]*$`)
	tagForm       = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)
)

// Validate reports what is wrong with the inventory's patroni section.
func (r *Role) Validate(v *runner.View) {
	if !v.Host.In("postgres") {
		return
	}
	r.validateSecrets(v)
	validateTLS(v)
	if _, ok := member.Presets()[r.RTO]; !ok {
		v.Problem("rto", "%q is not a preset; use \"fast\", \"norm\", \"safe\" or \"wide\"", r.RTO)
	} else if key, message := r.resolveTiming().Problem(); key != "" {
		v.Problem(r.keyToReport(key), "%s", message)
	} else {
		r.validateElection(v)
	}
	if !namespaceForm.MatchString(r.Namespace) {
		v.Problem("namespace", "%q is not a key prefix; use a value such as /service", r.Namespace)
	}
	if r.MaximumLagOnFailover < 0 {
		v.Problem("maximum_lag_on_failover", "cannot be negative")
	}
	if r.CopyMaxRateMB < 0 || r.CopyMaxRateMB > 1024 {
		v.Problem("copy_max_rate_mb", "%d is out of pg_basebackup's range; use 1 to 1024, or 0 for no limit", r.CopyMaxRateMB)
	}
	r.validateEarlyFailover(v)
	r.validateSynchronous(v)
	r.validateSynchronousSite(v)
	if !localeForm.MatchString(r.Locale) {
		v.Problem("locale", "%q is not a locale; use a name such as C.UTF-8", r.Locale)
	}
	r.localeChoice().Validate(v, "", clusterSection(v).PostgresVersion)
	r.validateModes(v)
	validateName(v)
	r.validateSlots(v)
	r.validateTags(v)
	r.validateDelay(v)
	r.validateWithout(v)
	r.validateAlike(v)
	standbykit.Validate(v, allHaveCerts)
	if v.Size("etcd") == 0 {
		v.Problem("", "the cluster %s has no host in the group etcd, but Patroni needs etcd to agree on the leader; add "+
			"three of its hosts to that group (clusters cannot share etcd: a host has one cluster.name)", v.Cluster)
	}
}

func (r *Role) validateModes(v *runner.View) {
	if !slices.Contains([]string{"automatic", "required", "off"}, r.Watchdog) {
		v.Problem("watchdog", "%q is not a mode; use \"automatic\", \"required\" or \"off\"", r.Watchdog)
	}
	if path.Dir(r.WatchdogDevice) != "/dev" || !deviceForm.MatchString(path.Base(r.WatchdogDevice)) {
		v.Problem("watchdog_device", "%q is not a device; use a path such as /dev/watchdog", r.WatchdogDevice)
	}
	r.validateMargin(v)
	if !slices.Contains([]string{"report", "remove", "ignore"}, r.Unmanaged) {
		v.Problem("unmanaged", "%q is not a mode; use \"report\", \"remove\" or \"ignore\"", r.Unmanaged)
	}
}

// validateMargin rejects a safety margin with which the watchdog would reset a healthy leader.
func (r *Role) validateMargin(v *runner.View) {
	times, margin := r.resolveTiming(), r.effectiveMargin()
	if wrong, _ := times.Problem(); wrong != "" || r.Watchdog == "off" {
		return
	}
	if margin == -1 { // half of ttl
		margin = times.TTL - times.TTL/2
	}
	if maxMargin := times.MaxMargin(); margin < 0 || margin > maxMargin {
		v.Problem("watchdog_safety_margin", "%d would let the watchdog restart a healthy leader, since one Patroni HA "+
			"loop may take %d s; use a value from 0 to %d",
			r.WatchdogSafetyMargin, times.LoopWait+times.RetryTimeout, maxMargin)
	}
}

// keyToReport chooses the key under which to report a problem that involves several keys. It picks a key that the
// operator actually set.
func (r *Role) keyToReport(key string) string {
	if key != "ttl" || r.TTL != 0 {
		return key
	}
	switch {
	case r.RetryTimeout != 0:
		return "retry_timeout"
	case r.LoopWait != 0:
		return "loop_wait"
	}
	return key
}

type password struct {
	key    string
	secret config.Secret
	what   string
}

func (r *Role) listPasswords() []password {
	return []password{
		{"superuser_password", r.SuperuserPassword, "the database role postgres"},
		{"replication_password", r.ReplicationPassword, "the database role replicator"},
		{"rewind_password", r.RewindPassword, "the database role rewind_user"},
		{"restapi_password", r.RestapiPassword, "the REST API's modifying requests"},
	}
}

func (r *Role) validateSecrets(v *runner.View) {
	for _, s := range r.listPasswords() {
		if !s.secret.IsSet() {
			v.Problem(s.key, "is missing: the password of %s has no default; generate one with `openssl rand -base64 24` and "+
				"reference its file: %s: !file secrets/%s", s.what, s.key, s.key)
		}
	}
}

// minPasswordLength is long enough that a password cannot be guessed. This matters because the probe's password, which
// all members know, is derived from the superuser's and could be used to test guesses.
const minPasswordLength = 16

// ValidateSecrets reports passwords that are easy to guess or that a program would misread. For example, Patroni writes
// passwords to a pgpass file, where a line break starts a new entry.
func (r *Role) ValidateSecrets(v *runner.View) {
	if !v.Host.In("postgres") {
		return
	}
	for _, s := range r.listPasswords() {
		value := s.secret.Reveal()
		switch {
		case value == "": // Validate has reported it
		case !objects.Encodable(value):
			v.Problem(s.key, "has characters other than printable ASCII, which programs encode in different ways; generate "+
				"one with `openssl rand -base64 24`")
		case len(value) < minPasswordLength && s.key == "replication_password" && hasForeignSource(v):
			reportSourcePassword(v, s)
		case len(value) < minPasswordLength:
			v.Problem(s.key, "has %d characters but needs at least %d to be hard to guess; generate one with `openssl "+
				"rand -base64 24`", len(value), minPasswordLength)
		}
	}
	hardening.ValidatePassword(v, "superuser_password", pgusers.Superuser, r.SuperuserPassword.Reveal())
	hardening.ValidatePassword(v, "replication_password", pgusers.Replicator, r.ReplicationPassword.Reveal())
	hardening.ValidatePassword(v, "rewind_password", pgusers.RewindUser, r.RewindPassword.Reveal())
}

// reportSourcePassword accepts a short password that must match the source's, if the output can mask it.
func reportSourcePassword(v *runner.View, s password) {
	if s.secret.Short() != "" {
		v.Problem(s.key, "needs at least %d characters, or the output cannot mask it: change the password of replicator "+
			"on the source and in its replicas' configuration, as docs/adoption.md describes", redact.MinSecret)
		return
	}
	v.Warning(s.key, "has fewer than %d characters, which is accepted while it must match the source's; after the "+
		"switchover, when you remove cluster.standby_of, generate one with `openssl rand -base64 24`", minPasswordLength)
}

func hasForeignSource(v *runner.View) bool {
	_, has := standbykit.Foreign(v)
	return has
}

func (r *Role) validateSynchronous(v *runner.View) {
	modes := []string{synchronousAuto, synchronousOff, synchronousOn, synchronousQuorum}
	standbys := max(rest.Undelayed(v)-1, 0)
	switch {
	case !slices.Contains(modes, r.SynchronousMode):
		v.Problem("synchronous_mode", "%q is not a mode; use \"auto\", \"off\", \"on\" or \"quorum\"", r.SynchronousMode)
	case !r.isSynchronous(v):
		if r.SynchronousModeStrict {
			v.Problem("synchronous_mode_strict", "has no effect while synchronous_mode is off (auto means off if no "+
				"replica can be synchronous)")
		}
	case r.nodeCount(v) > standbys:
		v.Problem("synchronous_node_count", "%d synchronous replicas are required, but the cluster has %d%s",
			r.nodeCount(v), standbys, delayedNote(v))
	case r.SynchronousModeStrict && max(r.SynchronousNodeCount, 1) == standbys:
		v.Warning("synchronous_mode_strict", "the loss of any replica stops all commits: use more replicas than "+
			"synchronous_node_count")
	}
	if r.SynchronousNodeCount < 0 {
		v.Problem("synchronous_node_count", "%d is too low; the minimum is 1", r.SynchronousNodeCount)
	}
}

func (r *Role) validateTags(v *runner.View) {
	if r.Tags.NoFailover && r.Tags.FailoverPriority != 0 {
		v.Problem("tags.failover_priority", "has no effect with nofailover: remove one of the two tags")
	}
	if r.Tags.FailoverPriority < 0 {
		v.Problem("tags.failover_priority", "cannot be negative; set \"nofailover: true\" for a host that must never "+
			"become the leader")
	}
	if from := r.Tags.ReplicateFrom; from != "" && !v.Has("postgres", from) {
		v.Problem("tags.replicatefrom", "%q is not a host of the group postgres in this cluster", from)
	}
	for name := range r.Tags.Custom {
		if !tagForm.MatchString(name) {
			v.Problem("tags.custom", "%q is not the name of a tag", name)
		} else if slices.Contains([]string{"nofailover", "noloadbalance", "nosync", "clonefrom", "replicatefrom", "failover_priority", "nostream"}, name) {
			v.Problem("tags.custom."+name, "is one of Patroni's own tags, so it cannot be a custom tag")
		}
	}
}

func (r *Role) validateWithout(v *runner.View) {
	for i, name := range r.BootstrapWithout {
		if !v.Has("postgres", name) {
			v.Problem("bootstrap_without["+strconv.Itoa(i)+"]", "%q is not a host in group postgres of this cluster", name)
		}
	}
	if n := len(r.BootstrapWithout); n > 0 && n >= v.Size("postgres") {
		v.Problem("bootstrap_without", "names all members, but one of them must bootstrap the cluster")
	}
}

// validateName checks that PostgreSQL and Patroni can use the host's name for streaming. A single member never streams.
func validateName(v *runner.View) {
	members := v.Size("postgres")
	if members < 2 {
		return
	}
	const advice = "; give the host another name in the inventory, and set ansible_host to its DNS name or address"
	if len(v.Host.Name) > member.LongestName {
		v.Problem("", "the name %s has %d characters, but PostgreSQL truncates a replica's application_name at %d, so "+
			"Patroni would never see it stream"+advice, v.Host.Name, len(v.Host.Name), member.LongestName)
		return
	}
	report := v.Problem
	if members == 2 { // only one of them streams at a time
		report = v.Warning
	}
	slot := member.SlotOf(v.Host.Name)
	if first := member.SlotOwners(v)[slot]; first != v.Host.Name { // only the second of the two hosts reports the clash
		report("", "%s and %s would share the replication slot %s, from which only one replica can stream"+advice,
			first, v.Host.Name, slot)
	}
}

// safetyMargin is Patroni's own default.
const safetyMargin = 5

// effectiveMargin returns the watchdog's safety margin. The default margin is lowered if ttl, loop_wait and
// retry_timeout leave no room for it.
func (r *Role) effectiveMargin() int {
	if r.WatchdogSafetyMargin == safetyMargin {
		return min(safetyMargin, r.resolveTiming().MaxMargin())
	}
	return r.WatchdogSafetyMargin
}
