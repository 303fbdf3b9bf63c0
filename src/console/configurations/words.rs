//! Contains the texts of the pages about configurations, and those of their script, in English and Chinese.

use crate::console::form::field_values;
use crate::console::view::View;
use crate::console::words::words;
use crate::wire::values::{OPEN_TO_ALL, WAS_PLAIN};

words! {
    // Notices
    not_kept: "Configurations are not kept." / "配置不会被保存。";
    not_kept_effect: "A restart forgets them, and clients then drop their copies. To keep them:" / "重启后配置会丢失，客户端也会随之删除本地副本。如需保存：";
    doubt: "Configurations may have been lost when the store was damaged." / "存储损坏时可能丢失了配置。";
    doubt_effect: "Clients that ask for a missing one hear “unavailable” instead of “not found”, so they keep their copies." / "客户端查询缺失的配置时会得到“不可用”而不是“不存在”，因此会保留本地副本。";
    end_doubt_more: "All are back …" / "已全部恢复……";
    end_doubt: "Confirm that nothing is missing" / "确认没有缺失的配置";
    end_doubt_effect: "From now on, clients hear “not found” for every configuration that isn't here, and delete their copies of it. Publish or import the missing ones first." / "此后，客户端查询此处没有的配置时会得到“不存在”，并删除本地副本。请先发布或导入缺失的配置。";
    confirm: "Confirm" / "确认";
    needs_script: "The content can only be shown with JavaScript." / "显示配置内容需要 JavaScript。";

    // Values
    values: "Values" / "变量";
    values_facts: "Applications of the namespace {} get these values in the place of references such as" / "命名空间 {} 的应用读取配置时，引用会被替换为这些变量的值。引用的写法：";
    no_values: "This namespace has no values yet. With them, one file serves all environments and keeps no password." / "此命名空间还没有变量。使用变量后，一份配置可用于所有环境，且无需保存密码。";
    new_value: "New value" / "新建变量";
    set_value: "Set a value" / "设置变量";
    set_more: "Set …" / "设置……";
    value_kind: "Kind" / "类型";
    value_text: "Text" / "值";
    value_name_rule: "Letters from A to Z, digits, -, _ and ." / "英文字母、数字、-、_ 和 .";
    value_effect: "All configurations that use the value change at once. Final line ends are dropped." / "所有使用此变量的配置会同时更新。末尾的换行会被去掉。";
    plain_value: "Plain: readers of this namespace see it" / "普通：此命名空间的读者可见";
    secret_value: "Secret: encrypted, and never shown again" / "机密：加密保存，不再显示";
    shared_value: "Shared: plain, and for all namespaces" / "共享：明文，适用于所有命名空间";
    is_shared: "shared" / "共享";
    is_overridden: "shared, overridden" / "共享，已被覆盖";
    is_secret: "secret" / "机密";
    lacks_key: "secret, key is missing" / "机密，缺少密钥";
    is_missing: "missing" / "缺失";
    used_by: "Used by" / "使用方";
    unused: "No configuration" / "未被使用";
    changed_at: "Changed" / "修改时间";
    delete_value_effect: "You can bring the value back for as long as the history keeps entries." / "在历史记录的保留期内，可以恢复此变量。";
    used_by_others: "Configurations that you may not read" / "你无权读取的配置";
    more_users: "{} more" / "另外 {} 个";
    kept_while_used: "Can't be deleted while it is in use" / "正在使用，无法删除";
    undo_value_more: "Undo …" / "撤销……";
    undo_value: "Bring back the previous text of" / "恢复上一个值：";
    undo_value_effect: "All configurations that use the value change at once. Its present text becomes the previous one, and a secret stays secret." / "所有使用此变量的配置会同时更新。当前的值将成为上一个值，机密仍为机密。";
    bring_back: "Bring back" / "恢复";
    restore_value_more: "Bring back …" / "恢复……";
    removed_values: "Deleted values" / "已删除的变量";
    unfilled: "Applications can't read this configuration:" / "应用无法读取此配置：";

    // The overview
    tile: "Configurations" / "配置数";
    stored_size: "{} stored" / "占用 {}";
    open_list: "Open the list" / "查看列表";

    // The search
    found: "Configurations with this name" / "名称匹配的配置";
    found_here: "Show all {} in this namespace" / "此命名空间中的全部 {} 个";
    search_contents: "Search the contents of all configurations for “{}”" / "在所有配置的内容中搜索“{}”";
    contents: "Search in contents" / "搜索配置内容";
    contents_found: "{} {configuration|configurations} with this text, in all namespaces that you may read" / "在你有权读取的所有命名空间中，有 {} 个配置包含此内容";
    contents_hint: "Type the text to search for. Gray releases and earlier versions are not searched." / "请输入要搜索的内容。不搜索灰度版本和历史版本。";
    more: "and {} more" / "还有 {} 个";

    // The list
    list: "List" / "列表";
    count_in: "{} {configuration|configurations} in the namespace {}" / "命名空间 {1} 中共 {0} 个";
    data_id: "Data ID" / "Data ID";
    data_id_contains: "Data ID contains" / "Data ID 包含";
    text_contains: "Content contains" / "配置内容包含";
    kind: "Format" / "配置格式";
    size: "Size" / "大小";
    published: "Published" / "发布时间";
    published_by: "By" / "操作人";
    tags: "Tags" / "标签";
    select: "Select {}" / "选择 {}";
    none_yet: "This namespace has no configurations yet. Create one, or import a ZIP, an SQL dump or single files." / "此命名空间还没有配置。可以新建配置，或导入压缩包、SQL 转储或配置文件。";
    no_match: "No configuration matches these filters." / "没有符合条件的配置。";
    show_all: "Show all configurations" / "查看全部配置";
    recently_deleted: "Deleted, but still in the history:" / "已删除，但仍有历史版本：";
    new: "New configuration" / "新建配置";
    ticked: "Selected:" / "对所选配置：";

    // Import, export, clone and delete
    import: "Import" / "导入";
    import_title: "Import into {}" / "导入到 {}";
    files: "Files" / "文件";
    files_hint: "An export of nacre or Nacos as a ZIP, an SQL dump, or several single files." / "nacre 或 Nacos 导出的 ZIP 压缩包、SQL 转储文件，或多个单独的配置文件。";
    loose_group: "Group for single files" / "单独文件所属的分组";
    dump_keeps_namespaces: "The configurations of an SQL dump keep their own namespaces." / "SQL 转储中的配置会保留各自的命名空间。";
    show_plan: "Show the plan" / "预览变更";
    keep_existing: "Skip those that exist" / "跳过已存在的配置";
    force: "Also undo those that were changed again later" / "同时撤销之后又被修改过的配置";
    message_optional: "Message (optional)" / "变更说明（可选）";
    apply: "Apply" / "应用";
    export: "Export" / "导出";
    export_all: "Export all" / "全部导出";
    export_all_title: "Export all of {}" / "导出 {} 的全部配置";
    export_title: "Export configurations" / "导出配置";
    archive_form: "Archive format" / "压缩包格式";
    new_form: "New, with formats and descriptions" / "新版，包含配置格式和描述";
    old_form: "Old, for every version of Nacos" / "旧版，适用于所有 Nacos 版本";
    export_hint: "The archive is not encrypted. It has no history, no gray releases, no values and no keys of encrypted configurations. Only nacre imports its tags." / "压缩包未加密，不包含历史版本、灰度版本、变量和加密配置的密钥。其中的标签只有 nacre 会导入。";
    clone: "Clone" / "克隆";
    clone_title: "Clone configurations" / "克隆配置";
    clone_one: "Clone {}" / "克隆 {}";
    clone_all: "Clone all" / "全部克隆";
    clone_all_title: "Clone all of {}" / "克隆 {} 的全部配置";
    target: "Target namespace" / "目标命名空间";
    delete_title: "Delete configurations" / "删除配置";
    delete_one: "Delete {}" / "删除 {}";
    variants_go: "Its gray releases are deleted too: {}" / "其灰度版本也将一并删除：{}";
    all_variants_go: "Their gray releases are deleted too." / "它们的灰度版本也将一并删除。";
    delete_effect: "Listening clients are notified of the deletion. The history stays, so a rollback can bring the content back." / "监听的客户端会收到配置已删除的通知。历史版本会保留，可以通过回滚恢复。";

    // Two namespaces
    compare: "Compare" / "命名空间比较";
    compare_facts: "How the namespace {} differs from another one" / "命名空间 {} 与另一个命名空间的差异";
    compare_with: "Compare with …" / "选择比较对象……";
    choose_namespace: "Choose a namespace to compare with." / "请选择要比较的命名空间。";
    different: "Different" / "不同";
    only_in: "Only in {}" / "仅在 {}";
    equal: "Equal" / "相同";
    open_in: "Open in {}" / "在 {} 中查看";
    unreadable: "Left out, because you may not read them in both namespaces: {}" / "有 {} 个配置未参与比较，因为你无权同时在两个命名空间中读取它们。";

    // Change sets
    change_sets: "Change sets" / "变更集";
    change_set: "Change set" / "变更集";
    configurations: "Configurations" / "涉及的配置";
    change_sets_facts: "What imports, clones and undos have changed in the namespace {}" / "导入、克隆和撤销在命名空间 {} 中产生的变更";
    no_change_sets: "This namespace has no change sets yet. Each import and each clone makes one." / "此命名空间还没有变更集。每次导入或克隆都会产生一个。";
    no_such_change_set: "No such change set" / "变更集不存在";
    no_such_change_set_hint: "It belongs to another namespace, you may not see it, or it is no longer kept." / "它属于其他命名空间、你无权查看，或已过期。";
    count_new: "{} new" / "新增 {} 个";
    count_changed: "{} changed" / "修改 {} 个";
    count_removed: "{} removed" / "删除 {} 个";
    keys_missing: "Not shown, because you may not read them or their history has ended: {}" / "有 {} 个配置未显示：你无权读取，或其历史版本已过期。";
    undo_more: "Undo …" / "撤销……";
    undoes: "undoes #{}" / "撤销 #{}";
    undone_by: "undone by #{}" / "已被 #{} 撤销";

    // One configuration
    text: "Content" / "配置内容";
    no_such: "No such configuration" / "配置不存在";
    no_such_hint: "It has never been published in this namespace, or its history has ended." / "此命名空间中从未发布过该配置，或其历史版本已过期。";
    unavailable: "The configurations can't be read now" / "暂时无法读取配置";
    is_deleted: "This configuration has no current version. It was deleted, or has only been published as a gray release." / "当前没有正式发布的内容：配置已被删除，或从未发布。";
    origin: "{}, {} ago" / "{}，{}前";

    // History
    history: "History" / "历史版本";
    no_history: "The history has no entries." / "没有历史版本。";
    time: "Time" / "时间";
    change: "Change" / "操作类型";
    earlier: "earlier version" / "更早的版本";
    is_current: "current" / "当前版本";
    differences: "Differences" / "内容比较";
    from: "From" / "从";
    to: "To" / "到";
    compare_from: "Compare from this version" / "从此版本开始比较";
    compare_to: "Compare up to this version" / "比较到此版本";
    deleted: "deleted" / "已删除";
    rolled_back: "rolled back" / "已回滚";
    nothing: "no content" / "无内容";
    show_changes: "Show this change" / "查看此次变更";
    restore_earlier: "Restore the earlier version …" / "恢复到较早的版本…";
    roll_back_more: "Roll back …" / "回滚……";
    roll_back: "Roll back" / "回滚";
    roll_back_one: "Roll back {}" / "回滚 {}";
    restore_more: "Restore …" / "恢复……";

    // Listeners
    listeners: "Listeners" / "监听查询";
    up_to_date: "{} of {} up to date" / "{} / {} 个已获得最新内容";
    has_newest: "up to date" / "已是最新内容";
    has_variant: "has the gray release {}" / "已是灰度版本 {}";
    has_other: "outdated" / "内容不是最新";
    has_none: "has no content yet" / "尚无内容";
    no_listeners: "No client listens to this configuration." / "没有客户端监听此配置。";

    // Variants
    variants: "Gray releases" / "灰度版本";
    variant: "Gray release" / "灰度版本";
    variants_running: "Some clients get a gray release instead:" / "部分客户端获得的是灰度版本：";
    variant_differences: "How {} differs from the current version" / "{} 与正式内容的差异";
    variant_text: "Content of {}" / "{} 的内容";
    variant_effects: "A client gets the first gray release whose rule it matches. Promote makes one the current version, and the other gray releases keep their clients. The history keeps every version." / "客户端获得第一个与其匹配的灰度版本。转为正式后，其他灰度版本仍然有效。所有内容都保留在历史版本中。";
    variant_name: "Name of the gray release" / "灰度版本名称";
    audience: "Who gets it" / "灰度范围";
    reaches_nobody: "no listener" / "无监听者";
    promote: "Promote" / "转为正式";
    promote_more: "Promote …" / "转为正式……";
    promote_one: "Promote {}" / "将 {} 转为正式";
    end_variant: "Stop" / "停止";
    publish_for: "Publish for" / "发布范围";
    promotion_hint: "Another choice, tag or name stops the gray release that you are editing." / "更改发布范围、Tag 或名称即结束正在编辑的灰度版本。";
    everybody: "All clients" / "所有客户端";
    by_labels: "Clients with labels" / "带指定标签的客户端";
    by_tag: "Clients with a tag" / "带指定 Tag 的客户端";
    by_addresses: "Clients at addresses (beta)" / "指定地址的客户端（Beta）";
    rule: "Rule" / "规则";
    rule_hint: "For example zone=a,b&&stage=canary. Use || for alternatives." / "例如 zone=a,b&&stage=canary。用 || 表示“或”。";
    priority: "Priority" / "优先级";
    tag: "Tag" / "Tag";
    tag_hint: "Clients name it in the parameter tag or the header Vipserver-Tag." / "客户端通过参数 tag 或请求头 Vipserver-Tag 指定。";
    addresses: "Addresses" / "地址";
    addresses_hint: "IP addresses of clients, separated by commas." / "客户端的 IP 地址，用逗号分隔。";

    // The editor
    edit_one: "Edit {}" / "编辑 {}";
    name_rule: "Letters, digits and _ - . :" / "字母、数字和 _ - . :";
    tags_hint: "separated by commas" / "用逗号分隔";
    meanwhile: "Somebody else has changed this configuration meanwhile." / "其他人已在此期间修改了此配置。";
    review: "Review and publish …" / "比较并发布……";
    full_window: "Full window" / "全屏";
    editor_keys: "Tab indents. Esc leaves the editor." / "Tab 缩进，Esc 离开编辑器。";
    review_title: "Review the changes" / "确认变更";
    publish: "Publish" / "发布";
}

/// The texts of the scripts in this folder: the name by which they ask, English and Chinese.
const SCRIPT: &[[&str; 3]] = &[
    ["text", "Content", "配置内容"],
    ["notLoaded", "The content or a script could not be loaded from the server.", "无法从服务器加载内容或脚本。"],
    ["broken", "{}, line {}, column {}: {}", "{} 第 {} 行第 {} 列：{}"],
    ["showLine", "Show the line", "定位到该行"],
    ["notChecked", "The syntax was not checked.", "未检查语法。"],
    ["notCompared", "The versions were not compared.", "未比较内容。"],
    ["tooSlow", "It would take too long.", "耗时过长。"],
    ["sameText", "There is no difference.", "内容相同。"],
    ["sideBySide", "Side by side", "并排对比"],
    ["sameLines", "Unchanged lines: {}", "{} 行未变更"],
    ["totals", "Lines added: {}, removed: {}", "新增 {} 行，删除 {} 行"],
    ["firstRows", "Only the first {} rows are shown.", "仅显示前 {} 行。"],
    ["noLineEnd", "no line end", "无换行符"],
    ["blank", "The content must not be blank.", "配置内容不能为空。"],
    ["tooLong", "The content may have at most 8 MiB.", "配置内容不能超过 8 MiB。"],
    [
        "conflict",
        "Somebody else has published meanwhile ({}). Your version is not published yet. Below is how it would change theirs.",
        "其他人已在此期间发布（{}）。你的内容尚未发布，下面是它与对方内容的差异。",
    ],
    [
        "exists",
        "This configuration exists already ({}). Below is how your version would change it.",
        "此配置已存在（{}）。下面是你的内容与现有内容的差异。",
    ],
    [
        "deleted",
        "Somebody has deleted this configuration meanwhile. Publishing creates it again.",
        "此配置已在此期间被删除，发布将重新创建。",
    ],
    [
        "variantConflict",
        "This would replace the gray release {} ({}). Your version is not published yet.",
        "这将替换灰度版本 {}（{}）。你的内容尚未发布。",
    ],
    [
        "mainConflict",
        "Somebody else has changed the content for all clients meanwhile ({}). Your version is not published yet.",
        "其他人已在此期间修改了正式内容（{}）。你的内容尚未发布。",
    ],
    [
        "variantEnded",
        "The gray release {} has ended meanwhile. Your version is not published yet.",
        "灰度版本 {} 已在此期间结束。你的内容尚未发布。",
    ],
    ["endsVariant", "The gray release {} will be stopped.", "灰度版本 {} 将被停止。"],
    ["comparedWith", "Compared with the gray release {}:", "与灰度版本 {} 的差异："],
    ["variant", "gray release {}", "灰度版本 {}"],
    [
        "findingOut",
        "The answer was lost. Checking whether your version was published …",
        "未收到响应，正在确认是否已发布……",
    ],
    [
        "notPublished",
        "The answer was lost, and the server doesn't have your version. You can publish it again.",
        "未收到响应，服务器上也没有你的内容。可以重新发布。",
    ],
    [
        "stillUnknown",
        "The server still doesn't answer. Try again later: your version won't be published twice.",
        "服务器仍无响应。请稍后重试，你的内容不会被重复发布。",
    ],
    ["planLeft", "The answer was lost. This is what is still to be done.", "未收到响应。以下是尚未完成的变更。"],
    ["applyAnyway", "Apply anyway", "仍然应用"],
    ["field.type", "Format", "配置格式"],
    ["field.appName", "Application", "应用"],
    ["field.config_tags", "Tags", "标签"],
    ["field.desc", "Description", "描述"],
    ["field.use", "Use", "用途"],
    ["field.effect", "Effect", "影响"],
    ["field.schema", "Schema", "Schema"],
    ["field.encryptedDataKey", "Encrypted key", "加密密钥"],
    ["field.betaIps", "Addresses", "地址"],
    ["field.grayRuleExp", "Rule", "规则"],
    ["field.grayPriority", "Priority", "优先级"],
    ["secretValue", "(secret)", "（机密）"],
    ["missingValue", "(missing)", "（缺失）"],
    [
        "missingValues",
        "These values are missing: {}. Set them on the tab Values first.",
        "缺少以下变量：{}。请先在“变量”标签页中设置。",
    ],
    [
        "dropsSecrets",
        "The content no longer refers to these secrets: {}. Make sure that it doesn't have them as text.",
        "内容不再引用以下机密：{}。请确认其中没有这些机密的明文。",
    ],
    ["locksOut", "Listeners would be locked out: {}", "以下监听者将无法读取：{}"],
    [
        "emptyValue",
        "The text is empty, so applications get nothing in the place of this value.",
        "值为空，应用在此变量的位置将得到空内容。",
    ],
    ["saveAnyway", "Save anyway", "仍然保存"],
    [
        OPEN_TO_ALL,
        "Clients need no login, so any client can read the configurations with this secret.",
        "客户端无需登录，因此任何客户端都能读取使用此机密的配置。",
    ],
    [
        WAS_PLAIN,
        "The earlier text was no secret, so backups may still have it.",
        "之前的值不是机密，备份中可能仍有其明文。",
    ],
    ["publish", "Publish", "发布"],
    ["publishVariant", "Publish as gray release", "灰度发布"],
    ["noRule", "Say which clients get the gray release.", "请指定灰度范围。"],
    ["reaches", "It would reach {} of {} {listener|listeners}: {}", "将影响 {} 个监听者（共 {} 个）：{}"],
    ["reachesNobody", "It would reach 0 of {} {listener|listeners}.", "不会影响现有的 {} 个监听者。"],
    ["reachIsPartial", "These members have not answered: {}", "以下节点未响应：{}"],
    ["replace", "Publish anyway", "仍然发布"],
    ["ticked", "Selected ({}): {}", "已选 {} 个：{}"],
    ["planOf", "Plan: {}", "变更预览：{}"],
    ["cloneInto", "Clone into {}", "克隆到 {}"],
    ["undoOf", "Undo change set {}", "撤销变更集 {}"],
    ["new", "New", "新增"],
    ["changed", "Changed", "修改"],
    ["unchanged", "Unchanged", "不变"],
    ["removed", "Removed", "删除"],
    ["refused", "Refused", "拒绝"],
    ["warned", "With warnings", "有警告"],
    ["total", "{}: {}", "{}：{}"],
    ["showMore", "Show more ({} left)", "显示更多（剩余 {} 个）"],
    ["someRefused", "Nothing can be applied while a configuration is refused.", "存在被拒绝的配置，无法应用。"],
    ["noChange", "Nothing would change.", "没有任何变更。"],
    ["newNamespaces", "These namespaces will be created: {}", "将创建以下命名空间：{}"],
    [
        "planConflict",
        "Something has changed meanwhile, so nothing was applied. This is the new plan.",
        "期间有内容发生变化，未应用任何变更。以下是新的预览。",
    ],
    ["applied", "Applied. {}.", "已应用。{}。"],
    ["changeSet", "Change set {}", "变更集 {}"],
    ["filesTooLarge", "The files may have 35 MiB together.", "文件总大小不能超过 35 MiB。"],
    [
        "unreadable",
        "The file {} can't be read. If it has changed, choose it again.",
        "无法读取文件 {}。如果文件已修改，请重新选择。",
    ],
];

/// The texts of CodeMirror in English, which are also their names, and in Chinese.
const PHRASES: &[(&str, &str)] = &[
    ("Find", "查找"),
    ("Replace", "替换为"),
    ("next", "下一个"),
    ("previous", "上一个"),
    ("all", "全部"),
    ("match case", "区分大小写"),
    ("regexp", "正则表达式"),
    ("by word", "全词匹配"),
    ("replace", "替换"),
    ("replace all", "全部替换"),
    ("close", "关闭"),
    ("Go to line", "跳转到行"),
    ("go", "跳转"),
    ("current match", "当前匹配"),
    ("on line", "所在行"),
    ("replaced $ matches", "已替换 $ 处"),
    ("replaced match on line $", "已替换第 $ 行的匹配"),
    ("Control character", "控制字符"),
];

fn is_chinese(view: &View) -> bool {
    view.words.code == "zh"
}

/// Returns the texts in the language of the user.
pub(super) fn of(view: &View) -> &'static Words {
    if is_chinese(view) { &CHINESE } else { &ENGLISH }
}

/// Returns the texts of the script as a JSON object.
pub(super) fn of_script(view: &View) -> String {
    field_values(
        SCRIPT.iter().map(|[name, english, chinese]| (*name, if is_chinese(view) { *chinese } else { *english })),
    )
}

/// Returns what people call the type or a detail of a configuration.
pub(super) fn of_field<'n>(view: &View, name: &'n str) -> &'n str {
    let found = SCRIPT.iter().find(|[key, ..]| key.strip_prefix("field.") == Some(name));
    found.map_or(name, |[_, english, chinese]| if is_chinese(view) { chinese } else { english })
}

/// Returns the translations for CodeMirror as a JSON object.
pub(super) fn of_codemirror(view: &View) -> String {
    field_values(PHRASES.iter().copied().filter(|_| is_chinese(view)))
}
