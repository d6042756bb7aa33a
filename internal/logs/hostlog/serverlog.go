package hostlog

// ServerLog is where the host's PostgreSQL writes its log. DataDir is empty on a host without Patroni.
type ServerLog struct{ DataDir, Directory, Filename string }

// FindServerLog reads the server's configuration files.
func FindServerLog(read func(name string) ([]byte, error)) ServerLog {
	s := parseLogSettings(read)
	return ServerLog{DataDir: s.dataDir, Directory: s.directory, Filename: s.filename}
}
