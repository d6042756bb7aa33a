package inventory

import "github.com/pgrun/pgrun/config"

// The limits of an inventory. A few lines of ranges or children could otherwise take any time and memory.
const (
	maxHosts    = 100_000
	maxListings = 1_000_000 // hosts, counted each time that a group lists them
	maxLevels   = 100       // of groups within groups, without all
	maxGraph    = 32 << 20  // bytes
)

// exceed reports that the inventory is past a limit. Nothing more of it is read.
func (l *loader) exceed(pos config.Pos, path, format string, args ...any) {
	if !l.exceeded {
		l.problems.Add(pos, path, format, args...)
	}
	l.exceeded = true
}

// dropIfExceeded forgets the groups and hosts of an inventory that is past a limit, so that no time goes into them.
func (l *loader) dropIfExceeded() {
	if !l.exceeded {
		return
	}
	files := l.inv.Files
	*l = *newLoader(l.inv.Paths, l.problems)
	l.inv.Files = files
	l.broken()
}

// raise notes that a group has that many levels of groups below it, and so have those above it. It returns false if
// one of them has too many.
func (g *group) raise(height int) bool {
	if height <= g.height || g.name == "all" {
		return true
	}
	if g.height = height; height >= maxLevels {
		return false
	}
	for _, parent := range g.parents {
		if !parent.raise(height + 1) {
			return false
		}
	}
	return true
}
