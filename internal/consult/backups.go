package consult

// Backups is the action of a backup host that reports its repository's directory, whether that has backups of the
// cluster, and where its WAL ends. It works before pgBackRest is installed.
const Backups = "stored-backups"
