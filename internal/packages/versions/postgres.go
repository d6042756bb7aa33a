package versions

// The PostgreSQL versions that pgrun builds: those that PGDG still patches
// and Patroni 3 and later can run.
const (
	OldestPostgres = 15
	NewestPostgres = 19
)
