//! Translates the details of entries into Chinese.
//!
//! The journal stores a detail as English text, which the API returns and earlier releases have written too. So this
//! module matches the text with [templates](crate::console::templates). Other texts, such as errors of the operating
//! system, stay English.

use crate::console::templates::{Table, translate};
use crate::console::view::View;
use crate::model::journal::{Entry, Kind, Subject};

/// What `alarms::incidents` writes.
const INCIDENTS: Table<'_> = &[
    ("{~}, it was marked as unhealthy", "{}，已被标记为不健康"),
    ("{~}, its client was rejected for lack of a valid login", "{}，客户端没有有效的登录凭据，已被拒绝"),
    ("{~}, its client was rejected for lack of a permission", "{}，客户端缺少权限，已被拒绝"),
    ("{~}, subscribers: {}", "{}，订阅者：{}"),
    ("{~}, closed with {} of {} instance{}", "{0}，关闭时 {2} 个实例中有 {1} 个可用"),
    ("closed with {} of {} instance{}", "关闭时 {1} 个实例中有 {0} 个可用"),
    ("no usable instance for at least {} s", "至少 {} 秒没有可用实例"),
    ("no usable instance for {} s", "{} 秒没有可用实例"),
    ("an instance is usable again after {} s", "{} 秒后恢复了可用实例"),
    ("{~} in the last {} s", "最近 {1} 秒内{0}"),
    ("{~} in the last {} h", "最近 {1} 小时内{0}"),
    ("unstable with {} crashes", "异常退出 {} 次，状态不稳定"),
    ("unstable with {} losses of its only usable instance", "有 {} 次失去唯一的可用实例，状态不稳定"),
    ("reduced to {} of {} needed instances", "只有 {} 个可用实例，至少需要 {} 个"),
    ("reduced from {} instances to {}", "实例从 {} 个减少到 {} 个"),
    ("no more crashes, usable instances: {}", "不再异常退出，可用实例：{}"),
    ("usable instances: {}, needed: {}", "可用实例：{}，至少需要：{}"),
    ("the service was deleted", "服务已删除"),
    ("the service is muted", "服务已静默"),
    ("it ended while this member was away", "已在此节点离线期间结束"),
];

/// What `alarms::misses` and `api::configurations::refusals` write.
const MISSES: Table<'_> = &[
    ("by {}, not found, but {~}", "应用 {} 未找到该名称，但{}"),
    ("by {}, refused, because the user {} lacks {~}", "应用 {} 的读取被拒绝，因为用户 {} 缺少{}"),
    ("refused, because the user {} lacks {~}", "读取被拒绝，因为用户 {} 缺少{}"),
    ("the permission r for {}, and {~}", "对 {} 的读权限，以及{}"),
    ("the permission r for {}", "对 {} 的读权限"),
    ("not found, but {~}", "未找到，但{}"),
    ("{~} exists; {~}", "存在{}；{}"),
    ("{~} exists", "存在{}"),
    ("service {}", "服务 {}"),
    ("configuration {}", "配置 {}"),
    (
        "the provider seems to have moved there; if that was not meant, it needs {~}",
        "提供者似乎已迁移到那里；如非本意，提供者需要设置 {}",
    ),
    ("the provider needs the id of the namespace: {~}", "提供者应使用命名空间 ID：{}"),
    ("its publisher needs the id of the namespace: {}", "发布者应使用命名空间 ID：{}"),
    ("the client uses the default namespace", "客户端使用的是默认命名空间"),
    ("no namespace with the id {} has been created", "尚未创建 ID 为 {} 的命名空间"),
    ("{~}, and {~}", "{}，并{}"),
    ("set {~} (the id of the namespace, not its name)", "设置 {}（命名空间的 ID，而不是名称）"),
    ("set {} or {~}", "设置 {}，或{}"),
    ("set {}", "设置 {}"),
    ("name {} in spring.config.import", "在 spring.config.import 中指定 {}"),
    ("ask for {}, or change its spring.application.name", "改为请求 {}，或修改其 spring.application.name"),
    ("{~} and spring.{~}", "{} 和 spring.{}"),
    ("{}= (empty)", "{}=（留空）"),
];

/// The starts, evictions and troubles of a node.
pub(in crate::console) const NODE: Table<'_> = &[
    ("nacre {} with a new store", "nacre {}，使用新建的存储"),
    ("nacre {} has restored {} instance{} of {} service{}", "nacre {0} 恢复了 {3} 个服务的 {1} 个实例"),
    ("the store was damaged: {}", "存储已损坏：{}"),
    ("the data were restored from {~}", "数据已恢复，来源：{}"),
    ("{~} was merged into the data", "已合并到数据中：{}"),
    ("the data were moved aside for the restore of a backup", "为恢复备份，原有数据已移至别处"),
    ("the backup of {}", "备份 {}"),
    ("a backup{}", "备份{}"),
    ("{~} erased by {~}", "已清除：{}，原因：{}"),
    ("1 entry", "1 条记录"),
    ("its copy of the present lists", "当前实例列表的副本"),
    ("new entries, because the disk has no room for {}", "磁盘空间达不到 {}，需要为新记录腾出空间"),
    ("the limit of {} bytes for a journal in memory", "内存中的事件记录最多 {} 字节"),
    ("{} entries were dropped while {} could not be written", "{1} 无法写入期间丢弃了 {0} 条记录"),
    ("{} ends {} s before the store, so entries may be missing", "{} 比存储早 {} 秒结束，可能缺少记录"),
    ("the journal is kept in memory, because {} can't be written: {}", "{} 无法写入，事件记录暂存于内存：{}"),
    ("a new journal was begun, because the old one can't be used: {}", "原有事件记录不可用，已新建：{}"),
    ("the journal is written to its file again", "事件记录已恢复写入文件"),
    ("the store takes no writes: {~}", "存储无法写入：{}"),
    ("the Raft log can't be written: {}", "Raft 日志无法写入：{}"),
    ("changes make no progress; the disk may hang", "变更没有进展，磁盘可能无响应"),
    ("this member is behind the others in the Raft log", "此节点的 Raft 日志落后于其他节点"),
    (
        "the other members refuse this one; check their member lists, DNS and the server identity",
        "其他节点拒绝此节点，请检查节点列表、DNS 和节点身份",
    ),
    (
        "most listed members are of another cluster than this data folder; check it, and DNS",
        "多数节点与此数据目录不属于同一集群，请检查数据目录和 DNS",
    ),
    (
        "the cluster has gone on without this node; add it to the members' lists, or stop it",
        "集群已不再包含此节点，请将其加入各节点的列表，或停止此节点",
    ),
    (
        "most listed nodes belong to another cluster; correct the list, or to join them, stop this node and run {}",
        "列表中的多数节点属于另一个集群；请更正列表，如需加入该集群，请停止此节点并运行 {}",
    ),
    ("most members don't answer this one", "多数节点没有响应此节点"),
    ("the other members can't reach this one", "其他节点无法访问此节点"),
    ("this member is not in touch with the others yet", "此节点尚未与其他节点取得联系"),
    (
        "the cluster can't store agreed data, because writes fail on the disks of {}",
        "{} 的磁盘写入失败，集群无法保存持久化数据",
    ),
    ("the cluster has no leader", "集群没有主节点"),
    (
        "the member list of this node is outvoted; the cluster keeps to {}",
        "此节点的节点列表与多数节点不一致，集群仍使用 {}",
    ),
    ("the member list is no longer outvoted", "节点列表已与多数节点一致"),
    ("no answer from {}", "{} 没有响应"),
    (
        "the clock is {} s ahead of most members, so this one uses their dates",
        "时钟比多数节点快 {} 秒，已改用它们的时间",
    ),
    ("the clock is {} s behind most members, so this one uses their dates", "时钟比多数节点慢 {} 秒，已改用它们的时间"),
    (
        "no other machine answers, so the node keeps their silent instances",
        "其他机器均无响应，节点将保留它们未上报心跳的实例",
    ),
    ("there is no space left for a compaction", "没有足够的空间进行压缩"),
    ("the backup to {} has failed: {}", "备份到 {} 失败：{}"),
    ("the backup to {} is overdue", "到 {} 的备份已逾期"),
    ("the configurations take more than {} % of their quota", "配置已占用配额的 {} % 以上"),
    ("the directory can't be asked: {}", "无法查询 LDAP 目录：{}"),
    (
        "authentication is off, but was on before; switch it on, or set {}",
        "鉴权未开启，但此前曾开启；请开启鉴权，或设置 {}",
    ),
    (
        "authentication is off, but is on at {}; switch it on, or set {}",
        "鉴权未开启，但 {} 已开启；请开启鉴权，或设置 {}",
    ),
    (
        "nacre refuses {}, because no setting lets other machines call it; at the node, require logins with {}, or allow \
         networks with a setting like {}, or serve everybody with {}",
        "nacre 拒绝了 {} 的请求，因为没有设置允许其他机器访问；请在节点上用 {} 开启鉴权，或用 {} 之类的设置允许某些网络，或用 {} 允许所有人访问",
    ),
    (
        "nacre refuses {}, because {} only lets {} call without a login; add the caller's network there, or give the \
         caller a login",
        "nacre 拒绝了 {} 的请求，因为 {} 只允许 {} 无需登录即可访问；请在其中添加调用方的网络，或为调用方配置登录",
    ),
    (
        "nacre refuses {}, because {} only lets {} call without a login; add the caller's network there, or require \
         logins with {}",
        "nacre 拒绝了 {} 的请求，因为 {} 只允许 {} 无需登录即可访问；请在其中添加调用方的网络，或用 {} 开启鉴权",
    ),
    ("no granted role waits for a confirmation", "已没有等待确认的角色"),
    ("the node no longer refuses other machines", "节点已不再拒绝其他机器"),
    ("configurations may have been lost", "配置可能已丢失"),
    (
        "applications have configurations that this node lacks, such as {}; it may have started on the wrong data \
         directory, or lost its volume",
        "应用持有本节点缺少的配置，例如 {}；节点可能使用了错误的数据目录，或丢失了存储卷",
    ),
    ("no application has a configuration that the node lacks", "已没有应用持有本节点缺少的配置"),
    (
        "{} asks for a cluster, but the node runs alone; name the members in {}, or set {}",
        "{} 要求以集群运行，但节点正在单机运行；请在 {} 中列出成员，或设置 {}",
    ),
    ("the node no longer runs alone against its settings", "节点的运行方式已与设置一致"),
    (
        "the node began with an empty store, but {~}. Stop it, and run {} or start it on the right data directory. If nothing \
         is missing, send {} as an administrator",
        "节点以空存储启动，但{}。请停止节点，运行 {} 或使用正确的数据目录启动。如果没有缺失数据，请以管理员身份发送 {}",
    ),
    ("the backup {} has older data", "备份 {} 含有更早的数据"),
    ("applications have older tokens", "应用持有更早的令牌"),
    ("applications have older configurations", "应用持有更早的配置"),
    ("the node no longer seems to have lost its data", "节点已不再疑似丢失数据"),
    (
        "DNS has no login, so with authentication it finds no service until {} is set",
        "DNS 没有登录机制，开启鉴权后需设置 {} 才能查到服务",
    ),
    ("DNS only listens on loopback, which {} leaves out", "DNS 只监听回环地址，但 {} 不包含该地址"),
    ("DNS is set to serve {}, but no namespace has that id", "DNS 被设置为提供 {}，但没有该 ID 的命名空间"),
    ("the settings for DNS are in order again", "DNS 设置已恢复正常"),
    ("the node is ready again", "节点已恢复就绪"),
    ("the cluster has a leader again", "集群已重新选出主节点"),
    ("all members answer again", "所有节点均已恢复响应"),
    ("the clock is right again", "时钟已恢复正常"),
    ("the node no longer seems to be isolated", "节点已不再处于网络隔离状态"),
    (
        "the isolation has reached its time limit, so silent instances expire",
        "网络隔离已达时限，未上报心跳的实例将过期",
    ),
    ("the node has restarted, and has heard no other machine since", "节点已重启，此后尚未收到其他机器的请求"),
    ("the feature is switched off", "该功能已关闭"),
    ("the disk has enough space again", "磁盘空间已恢复充足"),
    ("backups are in order again", "备份已恢复正常"),
    ("the directory answers again", "LDAP 目录已恢复响应"),
    ("authentication is as intended again", "鉴权设置已符合预期"),
    ("the configurations have enough room again", "配置的配额已恢复充足"),
    ("data loss is no longer suspected", "已不再怀疑数据丢失"),
    ("the node has crashed or was killed {} times in a row", "节点已连续 {} 次崩溃或被强制终止"),
    ("the node has stopped crashing", "节点已不再崩溃"),
    ("{}: {~}", "{}: {}"),
    (
        "{~}; free some space, make the disk larger, or stop the node and run {}",
        "{}；请释放空间、扩容磁盘，或停止节点后运行 {}",
    ),
    ("{} bytes of journal{}", "journal{1} 的 {0} 字节"),
    ("{} entries", "{} 条记录"),
];

/// The names of troubles, and of the parts of a node.
const NAMES: Table<'_> = &[
    ("unfit", "状态异常"),
    ("leader", "主节点"),
    ("member", "集群成员"),
    ("list", "节点列表"),
    ("clock", "时钟"),
    ("isolated", "网络隔离"),
    ("crashes", "反复崩溃"),
    ("disk", "磁盘"),
    ("backup", "备份"),
    ("directory", "LDAP 目录"),
    ("authentication", "鉴权"),
    ("unconfirmed-roles", "角色待确认"),
    ("quota", "配额"),
    ("doubt", "疑似数据丢失"),
    ("unknown-configurations", "未知配置"),
    ("empty", "空节点"),
    ("dns", "DNS"),
    ("alone", "单机运行"),
    ("store", "存储"),
    ("journal", "事件记录"),
    ("history", "历史版本"),
];

/// The tables `OF_…` have the fields that the entry of a change lists, as in `weight: 1 → 2`.
const OF_INSTANCE: Table<'_> = &[
    ("maintenance", "维护"),
    ("maintenance: {}", "维护：{}"),
    ("under maintenance", "维护中"),
    ("metadata.{}", "元数据.{}"),
    ("weight: {}", "权重：{}"),
    ("its client was rejected for lack of a valid login", "客户端没有有效的登录凭据，已被拒绝"),
    ("its client was rejected for lack of a permission", "客户端缺少权限，已被拒绝"),
];

const OF_SERVICE: Table<'_> = &[
    ("metadata.{}", "元数据.{}"),
    ("protectThreshold: {}", "保护阈值：{}"),
    ("selector: {}", "选择器：{}"),
    ("cluster {}", "集群 {}"),
    ("checker: {}", "检查类型：{}"),
    ("checkPort: {}", "检查端口：{}"),
    ("useInstancePort: {}", "使用实例端口：{}"),
    ("path: {}", "检查路径：{}"),
    ("code: {}", "期望状态码：{}"),
    ("user: {}", "用户：{}"),
    ("cmd: {}", "检查语句：{}"),
    ("headers", "请求头"),
    ("password", "密码"),
];

const OF_NAMESPACE: Table<'_> = &[("name: {}", "名称：{}"), ("description: {}", "描述：{}")];

const OF_ACCOUNT: Table<'_> = &[
    ("password", "密码"),
    ("password, {~}", "密码, {}"),
    ("roles: {}", "用户组的角色：{}"),
    ("role {}", "角色 {}"),
    ("permission {} for {}", "对 {1} 的 {0} 权限"),
];

/// Returns the detail of an entry in the language of the page.
pub(super) fn of(view: &View, entry: &Entry) -> String {
    if view.words.code == "zh" { in_chinese(entry.subject.kind, &entry.detail) } else { entry.detail.clone() }
}

/// Returns the name of a subject. It is only translated if the node has chosen it.
pub(super) fn name(view: &View, Subject { kind, name, .. }: &Subject) -> String {
    if view.words.code == "zh" && matches!(kind, Kind::Node | Kind::Trouble) {
        translate(NAMES, name)
    } else {
        name.clone()
    }
}

fn in_chinese(kind: Kind, detail: &str) -> String {
    let fields = |table| detail.split(", ").map(|field| translate(table, field)).collect::<Vec<_>>().join(", ");
    match kind {
        Kind::Outage | Kind::Incident => translate(INCIDENTS, detail),
        Kind::Miss => translate(MISSES, detail),
        Kind::Node | Kind::Trouble => translate(NODE, detail),
        Kind::Account => translate(OF_ACCOUNT, detail),
        Kind::Instance => fields(OF_INSTANCE),
        Kind::Service => fields(OF_SERVICE),
        Kind::Namespace => fields(OF_NAMESPACE),
        // These only have the names of variants and switches.
        Kind::Configuration | Kind::Value | Kind::Switch => detail.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Display;

    use super::*;
    use crate::console::words::fill;

    #[test]
    fn the_words_of_the_node_are_translated_and_those_of_users_stay() {
        for (kind, english, chinese) in [
            (
                Kind::Node,
                "nacre 0.4.0 has restored 1 instances of 2 services",
                "nacre 0.4.0 恢复了 2 个服务的 1 个实例",
            ),
            (Kind::Node, "nacre 0.5.0 has restored 2 instances of 1 service", "nacre 0.5.0 恢复了 1 个服务的 2 个实例"),
            (Kind::Node, "7 entries erased by a=1", "已清除：7 条记录，原因：a=1"),
            (Kind::Trouble, "h:1: the backup to /b has failed: no space", "h:1: 备份到 /b 失败：no space"),
            (Kind::Trouble, "something new", "something new"),
            (
                Kind::Instance,
                "metadata.weight: {}, password, weight: 1 → 2",
                "元数据.weight: {}, password, 权重：1 → 2",
            ),
            (
                Kind::Miss,
                "by cart, not found, but service a/G/s exists; set g=G",
                "应用 cart 未找到该名称，但存在服务 a/G/s；设置 g=G",
            ),
            (Kind::Configuration, "password", "password"),
        ] {
            assert_eq!(in_chinese(kind, english), chinese);
        }
    }

    #[test]
    fn no_template_hides_a_later_one() {
        for table in [INCIDENTS, MISSES, NODE, OF_SERVICE] {
            for (english, chinese) in table {
                let sevens = [&7 as &dyn Display; 5];
                assert_eq!(translate(table, &fill(english, &sevens)), fill(chinese, &sevens));
            }
        }
    }
}
