package pooling

import "github.com/pgrun/pgrun/internal/advice"

// UseDirect is the lasting remedy for a client that needs its session.
const UseDirect = "the direct address, which has no pool"

// AdviseReconnect returns the command that clears the pools' sessions, followed by how to prevent the fault.
func AdviseReconnect(prevention string) advice.Advice {
	return advice.Run("reconnect.yml").
		Say(", which replaces the pool's connections and cuts no transaction; to prevent this, " + prevention)
}
