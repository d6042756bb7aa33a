package modules

import (
	"path"
	"slices"
	"strings"
)

// tellForeign reports drop-ins that can override pgrun's. Those in service.d apply
// to every service of the machine and are left out.
func (m Service) tellForeign(unit *Unit) {
	folder := UnitName(m.Name) + ".d"
	own := func(place string) bool { return path.Base(path.Dir(place)) == folder }
	if m.Foreign == nil || !slices.ContainsFunc(m.Restart, own) {
		return
	}
	for _, place := range unit.DropIns {
		byHand := strings.HasPrefix(place, "/etc/systemd/") || strings.HasPrefix(place, "/run/systemd/")
		ours := path.Base(place) == "pgrun-disks.conf" // it needs no restart
		if byHand && !ours && own(place) && !slices.Contains(m.Restart, place) {
			m.Foreign(place)
		}
	}
}
