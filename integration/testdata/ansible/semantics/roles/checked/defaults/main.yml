checked_port: 1
