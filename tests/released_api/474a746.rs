// make_list.py generated this list of the items that are new in release 474a746. Don't edit it.
use nacre::guide::alerts as _;
use nacre::guide::concepts as _;
use nacre::guide::console as _;
use nacre::guide::differences as _;
use nacre::guide::edge_cases as _;
use nacre::guide::figures as _;
use nacre::guide::owned as _;
use nacre::guide::settings as _;
