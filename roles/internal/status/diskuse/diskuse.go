// Package diskuse finds what fills a disk, and the cure that fits it. It reads files, since a full disk may stop
// PostgreSQL. Each search has a timeout, and what it has not counted by then is reported as such.
package diskuse

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// Disk is a file system that is full, or nearly so.
type Disk struct {
	Mount       string
	Size, Free  int64 // bytes
	HasNoInodes bool
}

// Usage is one thing that takes space or inodes.
type Usage struct {
	What  string
	Cure  advice.Text // its first alternative loses no data
	Query string      // of the session that is to blame

	amount    int64
	isSurplus bool // a healthy cluster does without it
}

// survey is one look at a disk.
type survey struct {
	*runner.Observer
	disk   Disk
	member member
}

const (
	// minShare is the part of the used space, as a divisor, that is worth naming.
	minShare = 20
	// maxBeside is how many usages are named beside the cause.
	maxBeside = 2

	enlarge   = "enlarge the disk"
	orEnlarge = "; or " + enlarge
)

// Explain returns the cause. That is the largest surplus, even if the data is larger: only a surplus can be removed.
func Explain(ctx context.Context, o *runner.Observer, disk Disk) Usage {
	s := survey{Observer: o, disk: disk, member: findMember(o.Host)}
	usages := s.listUsages(ctx)
	slices.SortStableFunc(usages, func(a, b Usage) int { return cmp.Compare(b.amount, a.amount) })
	first := max(slices.IndexFunc(usages, func(u Usage) bool { return u.isSurplus }), 0)
	cause := usages[first]
	var beside []string
	for i, u := range usages {
		if i != first && len(beside) < maxBeside {
			beside = append(beside, u.What)
		}
	}
	if cause.What = "It holds " + cause.What; len(beside) > 0 {
		cause.What += ". It also holds " + strings.Join(beside, ", and ")
	}
	return cause
}

// listUsages returns at least one usage.
func (s survey) listUsages(ctx context.Context) (usages []Usage) {
	places := s.listPlaces(ctx)
	isComplete := s.measurePlaces(ctx, places)
	var counted int64
	for _, p := range places {
		counted += p.sumEntries()
	}
	used := s.disk.Size - s.disk.Free
	if s.disk.HasNoInodes {
		used = counted
	}
	for _, p := range places {
		if p.sumEntries() > used/minShare {
			usages = append(usages, s.explainPlace(ctx, p))
		}
	}
	rest := used - counted
	if rest > used/minShare {
		h, hasSeenAll := s.findHolder(ctx)
		if isComplete = isComplete && hasSeenAll; h.bytes > used/minShare {
			usages, rest = append(usages, s.explainHolder(ctx, h)), rest-h.bytes
		}
	}
	if rest > used/4 || len(usages) == 0 { // less may be the file system's own reserve
		usages = append(usages, s.explainRest(rest, isComplete))
	}
	return usages
}

func (s survey) explainPlace(ctx context.Context, p place) Usage {
	u := Usage{amount: p.sumEntries(), isSurplus: true}
	u.What = s.formatAmount(u.amount) + " of " + string(p.content)
	if s.disk.HasNoInodes && !p.isCounted() {
		u.What = "very many inodes of " + string(p.content)
	}
	where := ", mostly in " + journald.Clean(p.findLargest())
	switch p.content {
	case tempFiles:
		return s.explainTempFiles(ctx, u, p.dir)
	case walFiles:
		return s.explainWAL(ctx, u)
	case logFiles:
		u.Cure = s.adviseOnLogs(ctx, p)
	case spillFiles:
		u.Cure = advice.Say("let the large transaction end, and the client of that slot read it" + orEnlarge)
	case otherData:
		u.Cure = advice.Say(enlarge + "; or move that directory to another disk, if no server and no rollback needs it")
	case otherFiles:
		u.Cure = advice.Say("free some space by moving what no service needs to another disk; ").
			Add(s.adviseListing()).Say(orEnlarge)
	case backupFiles:
		u.Cure, u.isSurplus, where = adviseOnBackups(), false, " in "+p.dir
	case tableData:
		u.Cure, u.isSurplus = advice.Say(enlarge+", and remove no file there by hand. DELETE frees no space, and "+
			"VACUUM FULL needs more"), false
	case serviceData, programs:
		u.Cure, u.isSurplus, where = advice.Say(enlarge), false, " in "+p.dir
	}
	u.What += where
	return u
}

// explainRest describes the space that no file accounts for.
func (s survey) explainRest(rest int64, isComplete bool) Usage {
	u := Usage{amount: rest, What: s.formatAmount(max(rest, 0)) + " that pgrun could not count"}
	u.Cure = advice.Say("free some space, but remove nothing in a data directory by hand; ").
		Add(s.adviseListing()).Say(orEnlarge)
	switch {
	case s.disk.HasNoInodes:
		u.What = "files that pgrun could not count"
	case isComplete:
		u.What = s.formatAmount(max(rest, 0)) + " in no file that pgrun can see"
		u.Cure = advice.Say("to free some space, look for snapshots, files beneath mount points, and whatever shares " +
			"the device" + orEnlarge)
	case s.Host.In(runner.Backups): // an archive may have millions of files
		u.Cure = adviseOnBackups()
	}
	return u
}

func adviseOnBackups() advice.Text {
	return advice.Say(enlarge+"; or delete old backups; to see what that frees, ").
		Run("backup-expire.yml", "--check", "-e", "keep_full=1")
}

func (s survey) adviseListing() advice.Text {
	du := "sudo du -xah "
	if s.disk.HasNoInodes {
		du = "sudo du -x --inodes "
	}
	return advice.Say("see ").CommandOn(s.Host.Name, du+quote.ShellIfNeeded(s.disk.Mount)+" | sort -h | tail -n 20")
}

func (s survey) formatAmount(amount int64) string {
	if s.disk.HasNoInodes {
		return gauge.Unit("inodes").Format(amount)
	}
	return gauge.Bytes.Format(amount)
}
