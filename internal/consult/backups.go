package consult

// Backups is the action of a backup host that reports its repository's directory, and whether that has backups of the
// cluster. It works before pgBackRest is installed.
const Backups = "stored-backups"
