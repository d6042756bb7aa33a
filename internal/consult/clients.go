package consult

// PooledClients is the action of a pooler that reports the number of its clients, idle ones included, for each
// database and each role that has some. A pooler that is not running reports none.
const PooledClients = "pooled-clients"

// A fact of PooledClients is named by one of these prefixes and the object's name.
const (
	OfDatabase = "database "
	OfRole     = "role "
)
