package middleware

import "time"

const (
	timeout           = 30 * time.Second
	connectTimeout    = 10 * time.Second
	correctionTimeout = 30 * time.Second
)
