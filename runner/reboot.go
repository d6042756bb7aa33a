package runner

import "context"

// Evacuator is a role that must prepare for a reboot of its host.
type Evacuator interface {
	Evacuation() Evacuation
}

// Evacuation moves a service's duties to other hosts. Any field may be nil.
type Evacuation struct {
	// Rank orders the hosts, lowest first. The ranks of a host's roles are added up.
	Rank func(ctx context.Context, o *Observer) (int, error)
	// Gate fails if the host must not reboot now.
	Gate func(ctx context.Context, o *Observer) error
	// Outage returns why the cluster cannot do without this host even when it is healthy, or "".
	Outage func(ctx context.Context, o *Observer) (why string, err error)
	// Do is idempotent, and leaves the service running: the run may end before the reboot.
	Do func(ctx context.Context, t *Target) error
}

// BoundEvacuation is an Evacuation with the Target of its role.
type BoundEvacuation struct {
	evacuation Evacuation
	target     *Target
}

// Bind returns the evacuation as an element of Observer.Evacuations.
func (e Evacuation) Bind(t *Target) BoundEvacuation { return BoundEvacuation{e, t} }

func (o *Observer) listEvacuations() []BoundEvacuation {
	if o.Evacuations == nil {
		return nil
	}
	return o.Evacuations()
}

// RankReboot returns the host's position in a rolling reboot.
func (o *Observer) RankReboot(ctx context.Context) (sum int, err error) {
	for _, b := range o.listEvacuations() {
		if b.evacuation.Rank == nil {
			continue
		}
		rank, err := b.evacuation.Rank(ctx, b.target.Observer)
		if err != nil {
			return 0, err
		}
		sum += rank
	}
	return sum, nil
}

// CheckReboot runs the Evacuation.Gate of all roles of the host.
func (o *Observer) CheckReboot(ctx context.Context) error {
	for _, b := range o.listEvacuations() {
		if b.evacuation.Gate == nil {
			continue
		}
		if err := b.evacuation.Gate(ctx, b.target.Observer); err != nil {
			return err
		}
	}
	return nil
}

// ListOutages returns the reasons why the cluster is out of service while this host is down.
func (o *Observer) ListOutages(ctx context.Context) (reasons []string, err error) {
	for _, b := range o.listEvacuations() {
		if b.evacuation.Outage == nil {
			continue
		}
		why, err := b.evacuation.Outage(ctx, b.target.Observer)
		if err != nil {
			return nil, err
		}
		if why != "" {
			reasons = append(reasons, why)
		}
	}
	return reasons, nil
}

// Evacuate moves the duties of all roles of the host to other hosts.
func (t *Target) Evacuate(ctx context.Context) error {
	for _, b := range t.listEvacuations() {
		if b.evacuation.Do == nil {
			continue
		}
		if err := b.evacuation.Do(ctx, b.target); err != nil {
			return err
		}
	}
	return nil
}
