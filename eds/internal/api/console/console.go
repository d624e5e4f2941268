// Package console serves an EDS server's web pages: the console at /, and Swagger UI at /api. The console consists of
// plain ES modules and CSS, embedded without a build step. Both pages run entirely in the browser, and use the HTTP API
// and its event stream like any other client. Package api mounts the handlers.
package console

import (
	"embed"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/swaggest/swgui/v5/static"
	"github.com/vearutop/statigz"
)

// site holds the console's files. app.js owns the state, lib has helpers that do not depend on any screen, and screens
// has one module per screen.
//
//go:embed site
var site embed.FS

// pages holds the two HTML pages and the script that starts Swagger UI.
//
//go:embed pages
var pages embed.FS

// URL prefixes for the static files of the console and of Swagger UI.
const (
	Prefix    = "/console/"
	APIPrefix = "/api/"
)

const (
	// consolePolicy is the console's Content-Security-Policy. The page may load only its own modules, connect only to
	// its own server, and never turn strings into markup or code.
	consolePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; " +
		"trusted-types 'none'"

	// apiPolicy is the looser Content-Security-Policy for Swagger UI, which needs data: URLs for icons and inline
	// styles.
	apiPolicy = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; " +
		"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)

// Page serves the console's HTML page.
func Page(w http.ResponseWriter, _ *http.Request) error {
	return servePage(w, "console.html", consolePolicy)
}

// APIPage serves Swagger UI for the document at /openapi.yaml.
func APIPage(w http.ResponseWriter, _ *http.Request) error {
	return servePage(w, "api.html", apiPolicy)
}

func servePage(w http.ResponseWriter, name, policy string) error {
	content, err := pages.ReadFile("pages/" + name)
	if err != nil {
		return fmt.Errorf("read embedded page: %w", err)
	}
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(content) // This fails only if the client has disconnected.
	return nil
}

// Creating these file servers reads every file to compute its ETag, and siteFiles also compresses them. That is
// deferred to the first request to keep startup fast.
var (
	siteFiles = sync.OnceValue(func() *statigz.Server {
		return statigz.FileServer(site, statigz.FSPrefix("site"), statigz.EncodeOnInit)
	})
	swaggerFiles = sync.OnceValue(func() *statigz.Server { return statigz.FileServer(static.FS) })
)

// Files returns the handler for the paths under Prefix. Each file has an ETag, and is compressed if the client accepts
// that. Unknown paths go to notFound.
func Files(notFound http.Handler) http.Handler {
	return withRevalidation(filesBelow("/console", siteFiles, notFound))
}

// APIFiles returns the handler for the paths under APIPrefix. Unknown paths go to notFound.
func APIFiles(notFound http.Handler) http.Handler {
	files := filesBelow("/api", swaggerFiles, notFound)
	return withRevalidation(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case APIPrefix:
			http.Redirect(w, r, "../api", http.StatusFound)
		case APIPrefix + "start.js":
			http.ServeFileFS(w, r, pages, "pages/start.js")
		default:
			files.ServeHTTP(w, r)
		}
	}))
}

// filesBelow mounts a file server at a URL path. It does not use http.StripPrefix, because notFound must get the original
// request to quote the full path in its error message.
func filesBelow(path string, server func() *statigz.Server, notFound http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		files := *server() // A shallow copy, so that OnNotFound can be set without affecting other requests.
		files.OnNotFound = func(w http.ResponseWriter, _ *http.Request) { notFound.ServeHTTP(w, r) }
		stripped := r.Clone(r.Context())
		stripped.URL.Path = strings.TrimPrefix(r.URL.Path, path)
		files.ServeHTTP(w, stripped)
	})
}
