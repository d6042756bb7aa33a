package tuning

// Limits is the information that database hosts publish for the poolers, which divide the connections among themselves.
type Limits struct {
	MaxConnections int      `json:"max_connections"`
	Databases      []string `json:"databases"`
}
