package worker

import (
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// listEvacuations implements Observer.Evacuations.
func (s *session) listEvacuations() (list []runner.BoundEvacuation) {
	for _, entry := range s.worker.Registry {
		role := s.roles[entry.Name]
		if role == nil {
			continue
		}
		if o := s.newObserver(entry.Name); entry.On(o.Host) && runner.Wants(role, o.View) {
			target := runner.NewTarget(o, s.engine.For(entry.Name, "evacuate"), s.setup.Check, s.setup.Patience)
			if evacuator, can := role.(runner.Evacuator); can {
				list = append(list, evacuator.Evacuation().Bind(target))
			}
			if gate := s.findStartGate(role, o.View); gate != nil {
				list = append(list, runner.Evacuation{Gate: gate}.Bind(target))
			}
		}
	}
	return list
}

// needsMaintenanceLock is true for a rolling step, except for a reboot of a monitor host or in a cluster without etcd.
func (s *session) needsMaintenanceLock(role string, action runner.Action, t *runner.Target) bool {
	rebooter, is := s.roles[role].(platform.Rebooter)
	hasNoLock := groups.IsOnlyMonitor(t.Host) || t.Size("etcd")+t.Size("postgres") == 0
	if is && rebooter.CanReboot(action.Name) && hasNoLock {
		return false
	}
	return action.OneByOne && !t.Check
}
