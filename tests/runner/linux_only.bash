# The scripts of the parts that need Linux source this file first. On another system, it ends them as skipped.
if [ "$(uname -s)" != Linux ]; then
  echo "SKIPPED: these tests only run on Linux"
  echo "0 passed, 0 failed, 1 skipped"
  exit 0
fi
