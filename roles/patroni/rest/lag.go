package rest

// Positions are a server's places in the WAL: Location of a leader, the others of a replica.
type Positions struct {
	Location int64 `json:"location"`
	Received int64 `json:"received_location"`
	Replayed int64 `json:"replayed_location"`
}

// FreshenLags takes a replica's lag from its own answer and the leader's, where that is less. What etcd has is
// up to loop_wait old, so a switch of WAL segments, as by a backup, looks like a lag of 16 MB.
func (s Snapshot) FreshenLags() {
	for _, c := range s.Clusters {
		leader := s.Nodes[c.Leader()]
		for i, m := range c.Members {
			own := s.Nodes[m.Name].WAL
			if has := max(own.Received, own.Replayed); has > 0 && leader.WAL.Location > 0 {
				c.Members[i].Lag = min(m.Lag, Lag(max(leader.WAL.Location-has, 0)))
			}
		}
	}
}
