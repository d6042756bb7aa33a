package partner

import "github.com/pgrun/pgrun/runner"

// FromReport returns the side that a host has reported to the controller. It has no name.
func FromReport(s runner.Side) Side {
	return Side{
		Primary: s.Primary, HasRecord: s.Partner != "" || s.Primary != "", IsStandby: s.Standby, Epoch: s.Epoch,
		Partner: s.Partner,
	}
}

// Report returns the side as it travels between hosts and the controller.
func (s Side) Report() runner.Side {
	return runner.Side{Primary: s.Primary, Epoch: s.Epoch, Standby: s.IsStandby, Partner: s.Partner}
}
