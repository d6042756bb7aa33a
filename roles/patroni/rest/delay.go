package rest

import (
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Delay returns by how much the inventory delays the replay of a member; 0 for most.
func Delay(p runner.Peer) time.Duration {
	told, _ := PublishedBy(p)
	return told.Delay
}

// Delayed names the delayed replicas of the inventory.
func Delayed(v *runner.View) []string {
	type delayed struct{}
	return runner.PerCluster(v, delayed{}, func() (names []string) {
		for p := range v.Each("postgres") {
			if Delay(p) > 0 {
				names = append(names, p.Name)
			}
		}
		return names
	})
}

// Undelayed counts the members that are not delayed replicas.
func Undelayed(v *runner.View) int { return v.Size("postgres") - len(Delayed(v)) }

// SurvivesLoss reports whether a standby that confirms commits is left when one member is lost.
func SurvivesLoss(v *runner.View) bool { return Undelayed(v) >= 3 }

// SynchronousMode returns the mode of the view's host. What a host publishes is decided before it knows
// which of the others are delayed.
func SynchronousMode(v *runner.View) string {
	told, _ := PublishedBy(v.Host)
	if told.Auto && !SurvivesLoss(v) {
		return "off"
	}
	return told.Synchronous
}
