package console

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
)

// prefixHeader has the path that a reverse proxy has removed from the request. Pages and templates know nothing of that prefix:
// their addresses begin with /ui, and the prefix is added to the response.
const prefixHeader = "X-Forwarded-Prefix"

const maxPrefixBytes = 200

// validPrefix admits only paths that stay on the same host, and need no escaping in HTML, URLs and cookies.
var validPrefix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(/[\w~-][\w~.:@-]*)*$`) })

// pathPrefix is empty without a proxy. Site.ServeHTTP has rejected requests with an invalid prefix.
func pathPrefix(r *http.Request) string { return strings.TrimSuffix(r.Header.Get(prefixHeader), "/") }

// belowPrefix checks a request's prefix, and adds the prefix to redirects, including those of http.ServeMux.
func belowPrefix(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", prefixHeader)
		switch prefix := pathPrefix(r); {
		case prefix == "":
			next.ServeHTTP(w, r)
		case len(prefix) > maxPrefixBytes || !validPrefix().MatchString(prefix):
			http.Error(w, fmt.Sprintf("%s must be a path such as /kafka, of at most %d letters, digits and -_.~:@/", prefixHeader, maxPrefixBytes), http.StatusBadRequest)
		default:
			next.ServeHTTP(prefixedRedirects{w, prefix}, r)
		}
	})
}

type prefixedRedirects struct {
	http.ResponseWriter
	prefix string
}

func (w prefixedRedirects) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", w.prefix+to)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController flush and set deadlines.
func (w prefixedRedirects) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// prefixLinks adds the prefix to the addresses in a template's output. Users' text never matches, because templates escape its quotes.
func prefixLinks(r *http.Request, html string) string {
	if prefix := pathPrefix(r); prefix != "" {
		for _, attribute := range []string{" href", " src", " action", " formaction", " data-events"} {
			html = strings.ReplaceAll(html, attribute+`="/`, attribute+`="`+prefix+"/")
		}
	}
	return html
}
