#!/bin/sh
# Prints a directory with the jars that a directory's pom.xml depends on. If they are not in the cache yet, the script
# downloads them with Maven.
set -eu
. "$(dirname "$0")/cache.sh"
project=$1

# Concurrent downloads into Maven's own cache can fail, so only one Maven runs at a time.
copy_jars() { # directory
	flock "$cache/maven.lock" mvn --quiet --batch-mode --file "$project/pom.xml" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory="$1"
}

dir=$cache/jars-$(checksum "$project/pom.xml")
fill_once "$dir" copy_jars
echo "$dir"
