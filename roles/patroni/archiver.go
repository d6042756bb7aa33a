package patroni

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/runner"
)

const (
	// slowArchive is the time without progress after which the repositories' ports are probed.
	slowArchive = 5 * time.Second
	// stalledArchive is longer than the archiver's sleep after a failure, and than pgBackRest's timeouts.
	stalledArchive = 90 * time.Second
)

// archiverFindings reports a primary that cannot archive its WAL.
func (s serverState) archiverFindings(ctx context.Context, o *runner.Observer) []runner.Finding {
	if s.Segment == "" && s.Stalled < slowArchive.Seconds() {
		return nil
	}
	repositories := o.Group(runner.Backups)
	findings := reach.Probe(ctx, o, reach.PortsOf(o.View, "pgbackrest", false, repositories...)...)
	for i := range findings {
		findings[i].Certain = false // no wait of this role depends on the archive
	}
	if len(findings) == 0 {
		findings = findSilentRepositories(ctx, o)
	}
	f := runner.Finding{
		Code: fault.ArchivingFailed, Layer: runner.LayerArchive, Broken: true, Stops: runner.Restore, Settles: stalledArchive,
		Hosts: append(runner.Names(repositories), o.Host.Name), Harm: harmNoArchive,
	}
	what, detail := "PostgreSQL on "+o.Host.Name+" could not archive its WAL", ""
	switch {
	case s.Segment != "" && isCutShort(ctx, o, s.Segment):
		return append(findings, explainShortSegments(ctx, o, s.Segment, len(findings) == 0))
	case s.Segment != "":
		detail = fmt.Sprintf("Segment %s failed at %s.", s.Segment, time.Unix(s.At, 0).UTC().Format("2006-01-02 15:04Z"))
	case len(findings) > 0 || s.Stalled >= stalledArchive.Seconds():
		what, f.Broken = "archive_command does not finish on "+o.Host.Name, o.Host.Archive() != nil
		detail = "PostgreSQL has WAL to archive."
	default:
		return nil
	}
	logged := "archive_command has logged no error of pgBackRest"
	if s.Segment == "" { // an error in the log would be that of an earlier fault
		logged = "archive_command has not failed so far"
	} else if message := member.Logs(o.View).LastArchiveError(ctx, o); message != "" {
		logged = "pgBackRest logged: " + message
	}
	cure := journald.NoCure(o.Host.Name, journald.Server).Say("; once archiving is repaired, ").Run("site.yml")
	return append(findings, f.Cure(what, cure).
		Explain("%s The backups lack all later writes, and the unarchived WAL fills the disk. %s.", detail, logged))
}

const harmNoArchive = "new WAL is not archived"

// commandFindings reports an archive_command that reports success without sending WAL to the repositories.
// overrideFindings reports one of ALTER SYSTEM.
func (s serverState) commandFindings(v *runner.View) []runner.Finding {
	if v.Host.Archive() == nil || s.Command == "" || strings.Contains(s.Command, "pgbackrest") ||
		slices.Contains(s.Overrides, "archive_command") {
		return nil
	}
	f := runner.Finding{
		Code: fault.ArchiveCommandChanged, Object: "archive_command",
		Layer: runner.LayerArchive, Kind: runner.FaultCause, Broken: true, Stops: runner.Restore, Harm: harmNoArchive,
	}
	cure := advice.Say("to set archive_command again, ").Run("site.yml").Say("; then ").Run("backup.yml")
	return []runner.Finding{f.Cure("archive_command on "+v.Host.Name+" does not run pgBackRest", cure).
		Explain("It is %s, so the backups get no WAL.", journald.Clean(s.Command))}
}

// tailTimeout is how long the status waits for the repositories.
const tailTimeout = 3 * time.Second

// greetingTimeout is how long pgBackRest's server may take to react to a new connection.
const greetingTimeout = 2 * time.Second

// readRepositories returns their content, or the backup hosts that keep it from being read. Their servers log each
// probe, so it is only sent when the answer is late.
func readRepositories(ctx context.Context, o *runner.Observer) (repo.Stanza, []runner.Finding) {
	isDown := func(p runner.Peer) bool { return slices.Contains(o.Failed, p.Name) }
	if slices.ContainsFunc(o.Group(runner.Backups), isDown) {
		return repo.Stanza{}, findSilentRepositories(ctx, o)
	}
	silent := make(chan []runner.Finding, 1)
	probe := time.AfterFunc(tailTimeout-greetingTimeout, func() { silent <- findSilentRepositories(ctx, o) })
	reading, cancel := context.WithTimeout(ctx, tailTimeout)
	defer cancel()
	info, _ := repo.Read(reading, o, repo.Of(o.View)) // the hosts of the repositories report the error
	if probe.Stop() {
		return info, nil
	}
	return info, <-silent
}

// findSilentRepositories sends a request, since the kernel of a frozen host still accepts connections. A server that
// works rejects it at once. The archiver would notice only with the next segment, and after pgBackRest's timeout.
func findSilentRepositories(ctx context.Context, o *runner.Observer) (findings []runner.Finding) {
	for _, target := range reach.PortsOf(o.View, "pgbackrest", false, o.Group(runner.Backups)...) {
		host, address := target.Peer.Name, netip.AddrPortFrom(target.Peer.Address, uint16(target.Port.Number))
		_, err := o.Get(ctx, modules.Request{URL: "http://" + address.String(), Deadline: greetingTimeout})
		if !neterr.HostGone(err) {
			continue
		}
		f := runner.Finding{
			Code: fault.RepositoryUnresponsive, Object: host, Hosts: []string{host}, Layer: runner.LayerArchive,
			Broken: true, Settles: 3 * slowArchive, Stops: runner.Restore, Harm: "WAL cannot be archived to " + host,
		}
		if o.Size(runner.Backups) > 1 { // each repository has a queue of its own
			f.Stops, f.Hinders = 0, runner.Restore
		}
		cure := advice.Say("if the network and that host's disks work, ").
			RunOn(host, "sudo systemctl restart "+target.Port.Unit)
		findings = append(findings, f.Cure("pgBackRest on "+host+" does not respond", cure).
			Explain("WAL cannot be archived to %s, which does not answer %s on port %d.", host, o.Host.Name,
				target.Port.Number))
	}
	return findings
}

// lostTailFindings reports WAL that the archiver has given away, and that is newer than all that any repository has. A
// repository would show that gap only once a later segment arrives. If a backup host is silent, it reports that.
func (s serverState) lostTailFindings(ctx context.Context, o *runner.Observer, node rest.Node) []runner.Finding {
	hosts := runner.Names(o.Group(runner.Backups))
	if o.Host.Archive() == nil || !wal.IsSegment(s.Archived) && len(hosts) == 0 {
		return nil
	}
	info, silent := readRepositories(ctx, o)
	if len(silent) > 0 || !wal.IsSegment(s.Archived) {
		return silent
	}
	if newest := info.NewestSegmentOf(node.System); newest == "" || newest >= s.Archived || info.Failure() != nil {
		return nil
	}
	f := runner.Finding{
		Code: fault.ArchiveGap, Layer: runner.LayerArchive, Stops: runner.Restore, Hosts: append(hosts, o.Host.Name),
		Harm: "the newest writes cannot be restored",
	}
	return []runner.Finding{f.Cure("no repository has the WAL segment "+s.Archived, advice.Run("backup.yml")).
		Explain("archive_command on %s has reported it as archived.", o.Host.Name)}
}

// classifyStale sets the layer of the files that Patroni has not read. Beside a replaced archive_command, an edited
// configuration is part of the same fault.
func classifyStale(stale, ofServer []runner.Finding) []runner.Finding {
	if slices.ContainsFunc(ofServer, func(f runner.Finding) bool {
		return f.Layer == runner.LayerArchive && f.Kind == runner.FaultCause
	}) {
		for i := range stale {
			stale[i].Layer = runner.LayerArchive
		}
	}
	return stale
}

// walDir returns pg_wal, or its target: a Reader follows no link that belongs to postgres.
func walDir(v *runner.View) string {
	paths := member.Paths(v)
	return cmp.Or(paths.WAL, paths.Data+"/pg_wal")
}

// isCutShort reports whether a file in pg_wal is a segment with a size that no segment has.
func isCutShort(ctx context.Context, o *runner.Observer, name string) bool {
	if !wal.IsSegment(name) {
		return false
	}
	file, _ := modules.Lookup(ctx, o, walDir(o.View)+"/"+name) // then it is not known to be short
	return file != nil && (file.Size < 1<<20 || bits.OnesCount64(uint64(file.Size)) != 1)
}

// maxShortSegments is how many segments one command skips.
const maxShortSegments = 8

// explainShortSegments reports segments that can never be archived, and that keep all later ones waiting.
func explainShortSegments(ctx context.Context, o *runner.Observer, failed string, canRead bool) runner.Finding {
	dir, short := walDir(o.View)+"/archive_status", []string{failed}
	names, _ := o.ReadDir(ctx, dir) // the next status reports the others
	for _, name := range names {
		name, isReady := strings.CutSuffix(name, ".ready")
		if isReady && name != failed && len(short) < maxShortSegments && isCutShort(ctx, o, name) {
			short = append(short, name)
		}
	}
	var commands []string
	for _, name := range short {
		commands = append(commands, fmt.Sprintf("mv %s.ready %[1]s.done", name))
	}
	command := fmt.Sprintf("sudo -u postgres sh -c 'cd %s && %s'", dir, strings.Join(commands, " && "))
	skip := advice.RunOn(o.Host.Name, command).Say("; then ").Run("site.yml")
	cure := advice.Say("to skip the segment, ").Add(skip)
	detail := "The segment is already archived."
	if !canRead || !isArchived(ctx, o, short) {
		cure, detail = cure.Say("; then ").Run("backup.yml"), "A restore cannot get past it, so a new backup is needed."
	}
	f := runner.Finding{
		Code:  fault.WALSegmentTruncated,
		Layer: runner.LayerArchive, Kind: runner.FaultCause, Broken: true, Stops: runner.Restore, Harm: harmNoArchive,
	}
	return f.Cure("the WAL segment "+failed+" is empty or cut short", cure).
		Explain("%s archives nothing until this file in its pg_wal is skipped. %s", o.Host.Name, detail)
}

// isArchived reports whether a repository is known to have each of the segments.
func isArchived(ctx context.Context, o *runner.Observer, segments []string) bool {
	if o.Host.Archive() == nil {
		return false
	}
	client := repo.Of(o.View)
	info, err := repo.Read(ctx, o, client)
	if err != nil {
		return false
	}
	lacking, err := info.Lacking(ctx, o, client, info.Current(1), segments)
	return err == nil && len(lacking) == 0
}

// wakeArchiver makes a failing archiver try again now. It would otherwise sleep for a minute, and the diagnosis would
// report a failure whose cause is gone.
//
// Bounded: it sends one signal.
func wakeArchiver(ctx context.Context, t *runner.Target) error {
	if t.Check || t.Host.Archive() == nil || !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	var s serverState
	server := member.Server(t.View)
	_ = server.Query(ctx, t, "postgres", readServerState, nil, &s) // the diagnosis reports the error
	if s.Segment == "" || awaitsStanza(ctx, t.Observer) {
		return nil
	}
	return t.Ensure(ctx, modules.Always("the archiver retries", modules.Change{
		Label:   modules.VerbWait.Of("for the archiver to retry").Because("its last attempt failed"),
		Summary: "its last attempt failed", Waits: true, Apply: func(ctx context.Context, h modules.Host) error {
			_, err := server.Read(ctx, h, "postgres", "SELECT pg_catalog.pg_reload_conf();\n", nil)
			return err
		},
	}))
}

// awaitsStanza reports whether a repository has no stanza yet. The run is about to create it, and an archive-push that
// begins meanwhile loses the race for pgBackRest's lock, and then blocks the archiver for a minute.
func awaitsStanza(ctx context.Context, o *runner.Observer) bool {
	ctx, cancel := context.WithTimeout(ctx, slowArchive)
	defer cancel()
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	return err == nil && slices.ContainsFunc(info.Repositories, repo.State.Empty)
}
