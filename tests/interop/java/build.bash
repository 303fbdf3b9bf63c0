# The common part of the stories in Java, which source this file. Maven only finds the class path. The source files are
# those of the story, of kit/, and of the folders in java_shared.
java_folder=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
java_shared=()
java_pom="" # the pom.xml of another story, if this one has none of its own
java_release=8 # the oldest version of Java that can run the story
java=java
[ -n "${JAVA_HOME:-}" ] && java=$JAVA_HOME/bin/java
javac=${java}c

# These options make Java processes start fast and use little memory.
readonly JVM=("$java" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto -Xmx256m -Dfile.encoding=UTF-8)

java_needs() {
    command -v mvn >/dev/null || echo mvn
    "$javac" --release "$java_release" -version >/dev/null 2>&1 && command -v "$java" >/dev/null || echo "JDK-$java_release"
}

# java_lock DESCRIPTOR: waits for the lock of an open file, and holds it until that file is closed.
java_lock() {
    python3 -B "$java_folder/../../runner/portable.py" lock "$1"
}

# java_sources SOURCES: prints the source files of a story.
java_sources() {
    local folder
    for folder in kit ${java_shared[@]+"${java_shared[@]}"}; do
        set -- "$@" "$java_folder/$folder"
    done
    find "$@" -name '*.java' | sort
}

# java_build DIR SOURCES [MAVEN_OPTION...]: SOURCES has pom.xml and the packages; DIR gets classpath and classes.
java_build() {
    local dir=$1 sources=$2 pom=${java_pom:-$2/pom.xml} wanted
    shift 2
    exec 8>"$dir/build.lock" && java_lock 8
    wanted=$(cat "$pom" && echo "$@")
    if [ "$(cat "$dir/classpath.of" 2>/dev/null)" != "$wanted" ]; then
        # Two Maven processes can't share a local repository at the same time.
        {
            java_lock 9 && mvn -q -B -f "$pom" "$@" -Dmdep.outputFile="$dir/classpath" \
                org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath
        } 9>"$dir/../maven.lock" || return
        echo "$wanted" >"$dir/classpath.of"
    fi
    java_sources "$sources" >"$dir/sources"
    # Current classes stay as they are, because another story may be using them.
    wanted=$(tr '\n' '\0' <"$dir/sources" | xargs -0 cksum "$dir/classpath" && "$javac" -version 2>&1)
    [ "$(cat "$dir/classes/made.of" 2>/dev/null)" != "$wanted" ] || return 0
    rm -rf "$dir/classes"
    "$javac" -nowarn --release "$java_release" -Xlint:-options -encoding UTF-8 -d "$dir/classes" -cp "$(cat "$dir/classpath")" "@$dir/sources" &&
        echo "$wanted" >"$dir/classes/made.of"
}
